/** Large work waits for the garbage of other threads, which only a whole cleanup frees. */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { reserveForPublish } from "../../src/broker/memory_use.ts";
import { askAboutPublish } from "../../src/http/publishing.ts";
import { type BodyConnection, RequestBody } from "../../src/listeners/http/body.ts";
import type { RequestHead } from "../../src/listeners/request_head.ts";
import { memory } from "../../src/platform/memory/account.ts";
import { answerBackup } from "../../src/storage/backup/worker.ts";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpHouse } from "../amqp/support/house.ts";
import { answerOf, message, MIB } from "../wire/memory/loads.ts";

const [TX_SELECT, TX_COMMIT] = [10, 20].map((id) => amqp.method(1, 90, id));

Deno.test("L1 every thread collects its garbage before large work is refused", async (test) => {
  await using house = await AmqpHouse.open();
  let garbage = 0;
  await memory.enforce({
    limit: 10 * MIB,
    clock: house.time,
    timers: house.time,
    process: {
      read: () => ({ resident: garbage, heap: 0, heapLimit: 1000 * MIB }),
      collect() {},
      trim: () => setImmediate().then(() => void (garbage = 0)),
    },
    changed() {},
    trimFailed: assert.ifError,
  });
  /** Leaves too little room for the work, but too much for a cleanup to begin by itself. */
  const litter = () => {
    garbage = 6.5 * MIB;
    assert.equal(memory.status()!.state, "normal");
  };

  await test.step("an HTTP body", async () => {
    litter();
    const head = { version: "1.1", fields: new Map([["content-length", [`${4 * MIB}`]]]) };
    const input = { read: (into: Uint8Array) => Promise.resolve(into.length) };
    const body = new RequestBody(
      head as unknown as RequestHead,
      { input, host: "h", limitsMemory: true, progress() {} } as unknown as BodyConnection,
    );
    await body.read(4 * MIB);
    body.release();
    assert.ok(body.complete);
  });

  await test.step("an HTTP publish", async () => {
    litter();
    const { broker } = house.house;
    const payload = new Uint8Array(2 * MIB);
    await askAboutPublish(broker, { rules: {} } as never, { topic: "t", payload } as never);
    const reserved = reserveForPublish(broker.providers.values(), payload.length, "h");
    assert.ok(reserved);
    reserved.release();
  });

  await test.step("an AMQP commit", async () => {
    using client = await house.client();
    await client.declare("q");
    await client.call(TX_SELECT, "tx.select-ok");
    for (let i = 0; i < 30; i++) await client.send(message("q", 60_000));
    await client.declare("q");
    litter();
    await client.send(TX_COMMIT);
    assert.equal((await answerOf(client)).name, "commit-ok");
  });

  await test.step("the thread of a backup collects when it is asked", async () => {
    const { database } = house.house;
    const directory = `${database}-backups`;
    Deno.mkdirSync(directory);
    const [cancelled, collect] = [Int32Array.of(0), Int32Array.of(1)];
    const news: string[] = [];
    const scope = {
      postMessage(each) {
        news.push(Object.keys(each)[0]);
        if ("copy" in each) scope.onmessage({ data: "the broker is stopping" });
      },
    };
    await answerBackup({ database, target: `${directory}/copy.db`, cancelled, collect }, scope);
    assert.deepEqual(news, ["collected", "copy", "error"]);
  });
});
