import assert from "node:assert/strict";
import { memory } from "../../src/platform/memory/account.ts";
import { IDLE_POOL_MS, ReadPool } from "../../src/storage/database/requests/read_pool.ts";
import { ManualTime } from "../broker/rig.ts";

/** A connection that answers every read with its name, unless it is stalled. */
class Connection {
  stalled = false;
  constructor(readonly name: string) {}
  ask(_request: unknown, _transfer: unknown, answered: (answer: never, death: undefined) => void) {
    if (!this.stalled) queueMicrotask(() => answered({ value: this.name } as never, undefined));
  }
}

function pool(another = () => Promise.resolve(new Connection("reader"))) {
  const [timers, writer] = [new ManualTime(), new Connection("writer")];
  const options = { place: "test", most: 2, reader: undefined, writerFirst: { timers } };
  const reads = new ReadPool({ ...options, writer, another });
  return { timers, writer, read: () => reads.read<string>({} as never) };
}

Deno.test("rare reads start no read worker", async () => {
  const { timers, read } = pool();
  for (let i = 0; i < 300; i++) {
    assert.equal(await read(), "writer");
    await timers.pass(20);
  }
});

Deno.test("frequent reads start a read worker", async () => {
  const { read } = pool();
  for (let i = 0; i < 300; i++) await read();
  assert.equal(await read(), "reader");
});

Deno.test("frequent reads start no read worker while memory is short", async () => {
  let started = 0;
  const { read } = pool(() => Promise.resolve(new Connection(`reader ${++started}`)));
  const manyReads = () => Promise.all(Array.from({ length: 400 }, read));
  const whileShort = async () => {
    Object.defineProperty(memory, "short", { value: true, configurable: true });
    await manyReads().finally(() => Reflect.deleteProperty(memory, "short"));
    return started;
  };
  assert.equal(await whileShort(), 0);
  while (started === 0) await read();
  assert.equal(await whileShort(), 1);
  await manyReads();
  assert.equal(started, 2);
});

Deno.test("a read worker takes over the reads from a write connection that is stalled", async () => {
  const { timers, writer, read } = pool();
  writer.stalled = true;
  const reads = Promise.all([read(), read()]);
  await timers.pass(100);
  assert.deepEqual(await reads, ["reader", "reader"]);
});

Deno.test("the write connection goes on reading if no read worker can start", async () => {
  const { read } = pool(() => Promise.reject(new Error("too many open files")));
  for (let i = 0; i < 300; i++) assert.equal(await read(), "writer");
});

Deno.test("a read worker that failed to start is tried again while the write connection is stalled", async () => {
  let fails = true;
  const { timers, writer, read } = pool(() =>
    fails ? Promise.reject(new Error("no file")) : Promise.resolve(new Connection("reader"))
  );
  writer.stalled = true;
  const answers: string[] = [];
  void read().then((answer) => answers.push(answer));
  await timers.pass(100);
  fails = false;
  await timers.pass(10_000);
  assert.deepEqual(answers, ["reader"]);
});

Deno.test("the only read worker is replaced when it has ended, and the waiting reads go on", async () => {
  const reader = {
    ask: (_request, _transfer, answered) => queueMicrotask(() => answered({}, new Error("gone"))),
  };
  const another = () => Promise.resolve(new Connection("second"));
  const reads = new ReadPool({ place: "test", most: 1, reader, writer: reader, another });
  const [first, second] = [reads.read({} as never), reads.read({} as never)];
  await assert.rejects(first, /a read worker ended: gone/);
  assert.equal(await second, "second");
});

Deno.test("query workers end when nobody reads, and the next read starts one", async () => {
  const timers = new ManualTime();
  const ended = [];
  const reads = new ReadPool({
    most: 2,
    writer: new Connection("writer"),
    another: () => Promise.resolve(new Connection(`reader ${ended.length}`)),
    endsIdle: { timers, end: ({ name }) => ended.push(name) },
  });
  for (let i = 0; i < 3; i++) {
    assert.equal(await reads.read({}), "reader 0");
    await timers.pass(IDLE_POOL_MS - 1);
  }
  await reads.askWriter({});
  await timers.pass(1);
  assert.deepEqual(ended, ["reader 0"]);
  assert.equal(await reads.read({}), "reader 1");
});
