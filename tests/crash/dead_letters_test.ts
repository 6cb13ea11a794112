/** Messages circle between queues by every way there is to die, while the broker is killed at random. */
import assert from "node:assert/strict";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient, text } from "../amqp/support/client.ts";
import { deadTo, declareAll, persistent } from "../amqp/support/shortcuts.ts";
import { BrokerProcess, configurationText, runToEnd } from "../support/broker_process.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { freePort } from "../support/ports.ts";
import { seeded } from "../support/random.ts";
import { sleep, until } from "../support/wait.ts";
import { openDatabase } from "../support/database.ts";

const KILLS = 10 * CAMPAIGN;
const REASONS = ["rejected", "delivery_limit", "expired", "maxlen"];

const QUEUES = {
  work: { ...deadTo("wait"), "x-queue-type": "quorum", "x-delivery-limit": 1 },
  wait: { ...deadTo("narrow"), "x-message-ttl": 10 },
  narrow: { ...deadTo("work"), "x-max-length": 5, "x-max-priority": 3 },
};

Deno.test("A63 over kill -9 under dead letters, expiry and requeues a confirmed message is in one queue", async () => {
  const random = seeded("dead letters");
  const port = freePort();
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}` })
  );
  const confirmed: string[] = [];
  let sent = 0;
  for (let round = 1; round <= KILLS; round++) {
    using publisher = await AmqpClient.connected(port);
    using worker = await AmqpClient.connected(port);
    await declareAll(publisher, QUEUES);
    await publisher.call(amqp.confirmSelect(1), "select-ok");
    await worker.call(amqp.qos(1, 64), "qos-ok");
    await worker.call(amqp.consume(1, "work"), "consume-ok");
    let killed = false;
    const untilKilled = async (step: () => Promise<unknown>) => {
      try {
        while (!killed) await step();
      } catch (cause) {
        if (!killed) throw new Error(broker.lines.slice(-20).join("\n"), { cause });
      }
    };
    const unseen = new Set(REASONS);
    const load = Promise.all([
      untilKilled(async () => {
        const body = `m${++sent}`;
        const own = { priority: random.below(4), expiration: `${random.below(10)}` };
        await publisher.call(persistent("wait", body, own), "ack");
        confirmed.push(body);
      }),
      untilKilled(async () => {
        const got = await worker.expect("deliver");
        const history = text({ ...got, body: got.properties });
        for (const reason of unseen) if (history.includes(reason)) unseen.delete(reason);
        await worker.send(amqp.reject(1, got.delivery, random.chance(0.6)));
      }),
    ]);
    await Promise.race([load, until("every way to die", () => unseen.size === 0)]);
    await sleep(random.below(250));
    const killing = broker.kill();
    killed = true;
    await Promise.all([killing, load]);
    const database = openDatabase(broker.database, { readOnly: true });
    const rows = database.prepare("SELECT CAST(body AS TEXT) AS body FROM amqp_msg").all();
    database.close();
    const stored = new Set(rows.map(({ body }) => body));
    assert.equal(rows.length, stored.size, `round ${round}: a message is there twice`);
    assert.deepEqual(confirmed.filter((body) => !stored.has(body)), [], `round ${round}: lost`);
    if (round < KILLS) await broker.startAgain();
  }
  const checked = await runToEnd(["--check-storage", broker.database]);
  assert.equal(checked.code, 0, checked.stdout + checked.stderr);
});
