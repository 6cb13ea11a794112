/** The AMQP tables of a sqlite provider: rows of publishes, changes of what is declared, and a crash. */
import assert from "node:assert/strict";
import {
  type AmqpCopyRow,
  DROPPED,
  INDEX_NUMBERS,
  REMOVED,
} from "../../../src/storage/contract/amqp.ts";
import type { AmqpStore, StoredAmqpMessage } from "../../../src/storage/contract/amqp.ts";
import { type Provider, type PublishRow, StorageFailure } from "../../../src/storage/contract.ts";
import { seeded } from "../../support/random.ts";
import { openProvider } from "./support/amqp_provider.ts";
import { openDatabase } from "../../support/database.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (content: Uint8Array) => new TextDecoder().decode(content);
const NO_ARGS = Uint8Array.of(0, 0, 0, 0);

function copy(queue: number, seq: number, body: string): AmqpCopyRow {
  return {
    kind: "amqp-copy",
    priority: 0,
    ttlMs: undefined,
    enqueuedAt: 0n,
    queue,
    seq,
    exchange: "ex",
    routingKey: "a.b",
    content: bytes("\x10\x00\x02" + body),
    propertyBytes: 3,
    offset: 0,
  };
}

function drop(queue: number, seq: number): PublishRow {
  return { kind: "amqp-drop", queue, seq, offset: 0 };
}

function submit(provider: Provider, ...rows: PublishRow[]): Promise<StorageFailure | undefined> {
  return new Promise((settled) => provider.submit({ rows, bytes: 100, settled }));
}

function declare(store: AmqpStore, id: number, name: string, autoDelete = false): Promise<void> {
  return store.change({
    change: "declare-queue",
    queue: { id, name, autoDelete, declaredBy: "ann", args: NO_ARGS },
  });
}

async function seqs(store: AmqpStore): Promise<number[][]> {
  const index = await store.index({ queue: 0, seq: 0 }, 1_000);
  const found: number[][] = [];
  for (let at = 0; at < index.length; at += INDEX_NUMBERS) {
    found.push([...index.subarray(at, at + 3)]);
  }
  return found;
}

Deno.test("what is declared and stored is found again, byte for byte and in order", async () => {
  await using house = await openProvider();
  const { provider, store } = house;
  assert.deepEqual(await store.load(), {
    exchanges: [],
    queues: [],
    bindings: [],
    lastSeq: 0,
    orphans: 0,
    definitions: [],
  });
  await store.change({
    change: "declare-exchange",
    exchange: {
      name: "x",
      type: "topic",
      autoDelete: true,
      internal: true,
      args: Uint8Array.of(1),
      declaredBy: "ann",
    },
  });
  await declare(store, 1, "one", true);
  await declare(store, 2, "two");
  const binding = {
    exchange: "x",
    destination: 2,
    boundBy: "ann",
    routingKey: "a.*",
    args: NO_ARGS,
  };
  await store.change({ change: "bind", binding });
  await store.change({ change: "bind", binding });
  const rows = [copy(2, 5, "five"), copy(1, 6, ""), copy(2, 7, "\0\xff")];
  assert.equal(await submit(provider, ...rows), undefined);
  assert.ok(rows.every(({ offset }) => offset === 0));
  await house.again();
  const again = house.store;
  const loaded = await again.load();
  assert.deepEqual(loaded.exchanges, [
    {
      name: "x",
      type: "topic",
      autoDelete: true,
      internal: true,
      args: Uint8Array.of(1),
      declaredBy: "ann",
    },
  ]);
  assert.deepEqual(loaded.queues.map(({ id, name, autoDelete }) => [id, name, autoDelete]), [
    [1, "one", true],
    [2, "two", false],
  ]);
  assert.deepEqual(loaded.bindings, [binding]);
  assert.equal(loaded.lastSeq, 7);
  assert.deepEqual(await seqs(again), [[1, 6, 0], [2, 5, 4], [2, 7, bytes("\0\xff").length]]);
  const messages = await again.read(2, [5, 7]);
  assert.deepEqual(messages.map(({ seq, exchange, routingKey }) => [seq, exchange, routingKey]), [
    [5, "ex", "a.b"],
    [7, "ex", "a.b"],
  ]);
  assert.equal(text(messages[0].content.subarray(messages[0].propertyBytes)), "five");
  assert.deepEqual(messages[1].content, bytes("\x10\x00\x02\0\xff"));
});

Deno.test("a read gives the messages that were asked for, as far as they are there", async () => {
  await using house = await openProvider();
  const { provider, store } = house;
  await declare(store, 1, "q");
  const body = "x".repeat(1_000);
  await submit(provider, ...[1, 2, 3, 4].map((seq) => copy(1, seq, body)));
  assert.deepEqual((await store.read(1, [4, 2, 9])).map(({ seq }) => seq).sort(), [2, 4]);
  assert.deepEqual(await store.read(2, [1]), []);
});

Deno.test("a copy for a queue that is gone is left out, and its neighbours are kept", async () => {
  await using house = await openProvider();
  const { provider, store } = house;
  await declare(store, 1, "q");
  const rows = [copy(9, 1, "nowhere"), copy(1, 2, "here")];
  assert.equal(await submit(provider, ...rows), undefined);
  assert.deepEqual(await seqs(store), [[1, 2, 4]]);
});

Deno.test("a removal may go with a publish, and what a limit drops is counted once", async () => {
  await using house = await openProvider();
  const { provider, store } = house;
  await declare(store, 1, "q");
  await submit(provider, copy(1, 1, "a"));
  const before = provider.statistics().commits;
  await submit(provider, copy(1, 2, "b"), drop(1, 1));
  assert.equal(provider.statistics().commits, before + 1);
  await submit(provider, drop(1, 77));
  assert.deepEqual(await seqs(store), [[1, 2, 1]]);
  await store.settle(
    { queues: [1, 1], seqs: [2, 2], fates: [DROPPED, DROPPED], copies: [] },
    false,
  );
  await house.again();
  assert.equal((await house.store.load()).queues[0].dropped, 1);
});

Deno.test("removals and deletions take rows, and a deletion takes bindings and messages along", async () => {
  await using house = await openProvider();
  const { provider, store } = house;
  await declare(store, 1, "q");
  await declare(store, 2, "r");
  await store.change({
    change: "declare-exchange",
    exchange: {
      name: "x",
      type: "direct",
      autoDelete: false,
      internal: false,
      declaredBy: null,
      args: NO_ARGS,
    },
  });
  for (const queue of [1, 2]) {
    for (const exchange of ["x", "amq.topic"]) {
      await store.change({
        change: "bind",
        binding: { exchange, destination: queue, boundBy: "ann", routingKey: "k", args: NO_ARGS },
      });
    }
  }
  await submit(provider, ...[1, 2, 3, 4].map((seq) => copy(1 + seq % 2, seq, "m")));
  await store.settle({ queues: [2, 1], seqs: [1, 2], fates: [REMOVED, REMOVED], copies: [] }, true);
  assert.deepEqual(await seqs(store), [[1, 4, 1], [2, 3, 1]]);
  assert.equal(await store.clear(2), false);
  assert.deepEqual(await seqs(store), [[1, 4, 1]]);
  await store.change({ change: "delete-queue", id: 1 });
  await store.change({ change: "delete-exchange", name: "x" });
  await house.again();
  const { queues, bindings, exchanges } = await house.store.load();
  assert.deepEqual(queues.map(({ name }) => name), ["r"]);
  assert.deepEqual(exchanges, []);
  assert.deepEqual(bindings, [
    { exchange: "amq.topic", destination: 2, boundBy: "ann", routingKey: "k", args: NO_ARGS },
  ]);
  assert.deepEqual(await seqs(house.store), []);
});

Deno.test("a queue left over under another number gives way to the one declared now", async () => {
  await using house = await openProvider();
  const { provider, store } = house;
  await declare(store, 1, "q");
  await submit(provider, copy(1, 1, "old"));
  await declare(store, 2, "q");
  await declare(store, 2, "q");
  assert.deepEqual(await seqs(store), []);
  assert.deepEqual((await store.load()).queues.map(({ id }) => id), [2]);
});

Deno.test("a message whose queue was taken away is deleted and counted", async () => {
  await using house = await openProvider();
  await declare(house.store, 1, "q");
  await submit(house.provider, copy(1, 1, "m"), copy(1, 2, "n"));
  await house.close();
  const database = openDatabase(house.filePath);
  database.exec("PRAGMA foreign_keys=0; DELETE FROM amqp_queue");
  database.close();
  await house.again();
  assert.equal((await house.store.load()).orphans, 2);
  assert.deepEqual(await seqs(house.store), []);
});

Deno.test("a probe fails while publishes have no room, and passes once an ack has made some", async () => {
  await using house = await openProvider({ maxBytes: 400 * 1024, reserveBytes: 64 * 1024 });
  const { provider, store } = house;
  await declare(store, 1, "q");
  await store.probe(16 * 1024);
  let stored = 0;
  const body = "x".repeat(8_000);
  while (await submit(provider, copy(1, stored + 1, body)) === undefined) stored++;
  await assert.rejects(store.probe(16 * 1024), (error) => {
    return error instanceof StorageFailure && error.kind === "full";
  });
  const taken = Array.from({ length: stored }, (_, i) => i + 1);
  await store.settle({
    queues: taken.map(() => 1),
    seqs: taken,
    fates: taken.map(() => REMOVED),
    copies: [],
  }, false);
  await store.probe(16 * 1024);
});

Deno.test("T1 a file without AMQP has none of its tables, and they do not change its version", async () => {
  await using house = await openProvider({ amqp: false });
  assert.throws(() => house.provider.amqp(), /without the AMQP tables/);
  const names = () =>
    house.rows("SELECT name FROM sqlite_schema WHERE name LIKE 'amqp%'").map(({ name }) => name);
  assert.deepEqual(names(), []);
  await house.again({ amqp: true });
  assert.ok(names().includes("amqp_msg"));
  assert.equal(house.rows("PRAGMA user_version")[0].user_version, 23);
});

Deno.test("a settlement removes, counts and copies as a whole or not at all", async () => {
  await using house = await openProvider();
  const { provider, store } = house;
  await declare(store, 1, "q");
  await declare(store, 2, "dead");
  const timed = { priority: 255, ttlMs: 315_360_000_000, enqueuedAt: 1_800_000_000_123_456_789n };
  await submit(provider, copy(1, 1, "a"), { ...copy(1, 2, "b"), ...timed });
  const settled = { queues: [1, 1], seqs: [1, 2], fates: [REMOVED, 3] };
  const deadLetter = { ...copy(2, 3, "a"), ttlMs: 0, enqueuedAt: 5_000_000n };
  await assert.rejects(
    store.settle({ ...settled, copies: [deadLetter, deadLetter] }, true),
    StorageFailure,
  );
  assert.deepEqual(await seqs(store), [[1, 1, 1], [1, 2, 1]]);
  await store.settle({ ...settled, copies: [deadLetter] }, true);
  assert.deepEqual(
    [...await store.index({ queue: 0, seq: 0 }, 10)],
    [...[1, 2, 1, 255, timed.ttlMs, 1_800_000_000_123, 3], ...[2, 3, 1, 0, 0, 5, 0]],
  );
});

Deno.test("a binding between exchanges takes its last user, and goes with either end", async () => {
  await using house = await openProvider();
  const { store } = house;
  const between = (exchange: string, destination: string, boundBy = "ann") => ({
    exchange,
    destination,
    routingKey: "k",
    args: NO_ARGS,
    boundBy,
  });
  for (const [from, to] of ["ab", "bc", "a1", "cd"]) {
    await store.change({ change: "bind", binding: between(from, to) });
  }
  await store.change({ change: "bind", binding: between("a", "1", "bob") });
  await store.change({ change: "unbind", binding: between("c", "d", "bob") });
  await store.change({ change: "delete-exchange", name: "b" });
  assert.deepEqual((await store.load()).bindings, [between("a", "1", "bob")]);
});

Deno.test("runs of messages are stored and removed one for one, wherever something breaks them", async () => {
  await using house = await openProvider();
  const { provider, store } = house;
  await declare(store, 1, "one");
  await declare(store, 2, "two");
  const random = seeded("runs of messages");
  const GONE = 3;
  const odd = [
    { queue: 2 },
    { queue: GONE },
    { exchange: "other" },
    { routingKey: "c" },
    { priority: 3 },
    { content: bytes("x".repeat(5_000)) },
  ];
  const copies = Array.from({ length: 900 }, (_, i) => ({
    ...copy(i < 40 ? GONE : 1, i + 1, `m${i}`),
    ...random.chance(0.04) && random.pick(odd),
  }));
  const isDropped = ({ seq }: AmqpCopyRow) => seq % 100 === 0;
  const rows = copies.flatMap((row) => isDropped(row) ? [row, drop(row.queue, row.seq)] : [row]);
  assert.equal(await submit(provider, ...rows), undefined);
  const holds = async (wanted: AmqpCopyRow[]) => {
    const shown = (
      each: StoredAmqpMessage,
    ) => [each.seq, each.exchange, each.routingKey, each.propertyBytes, text(each.content)];
    for (const id of [1, 2]) {
      const found = await store.read(id, copies.map(({ seq }) => seq));
      assert.deepEqual(
        found.toSorted((a, b) => a.seq - b.seq).map(shown),
        wanted.filter((row) => row.queue === id && !isDropped(row)).map(shown),
      );
    }
  };
  await holds(copies);
  const settled = copies.filter(() => random.chance(0.98));
  const fates = settled.map(() => random.chance(0.98) ? REMOVED : 1);
  const [queues, seqs] = [settled.map(({ queue }) => queue), settled.map(({ seq }) => seq)];
  await store.settle({ queues, seqs, fates, copies: [] }, true);
  await holds(copies.filter((row) => fates[settled.indexOf(row)] !== REMOVED));
});
