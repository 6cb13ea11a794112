/** A body that goes to several queues is stored and held once. */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { checkAmqpTables } from "../../../src/storage/damage/check/amqp_tables.ts";
import { FrameWriter } from "../../../src/amqp/wire/frame_writer.ts";
import { LARGEST_PAGE_BYTES } from "../../../src/platform/page_pool.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { type AmqpClient, text } from "../support/client.ts";
import { AmqpHouse } from "../support/house.ts";
import { type Args, deadTo, holds, reject, withQueues } from "../support/shortcuts.ts";

const BODY = Array.from({ length: 20_000 }, (_, n) => n).join();
const NAMES = ["a", "b", "c", "d"];

async function fannedOut(house: AmqpHouse, args: Args = {}, body = BODY): Promise<AmqpClient> {
  const client = await withQueues(house, {
    dead: {},
    ...Object.fromEntries(NAMES.map((name) => [name, args])),
  });
  for (const name of NAMES) await client.call(amqp.queueBind(1, name, "amq.fanout"), "bind-ok");
  const properties = { ...amqp.PERSISTENT, headers: { BCC: ["hidden"] } };
  await client.call(amqp.publish(1, "amq.fanout", "", body, { properties, split: 4_000 }), "ack");
  return client;
}

function storedBytes(house: AmqpHouse): unknown {
  return house.rows(
    "SELECT total(length(body)) AS n FROM (SELECT body FROM amqp_msg UNION ALL SELECT body FROM saguin_amqp_body)",
  )[0].n;
}

function assertHeldOnce(house: AmqpHouse): void {
  const { bytes } = house.amqp.host.residence;
  assert.ok(bytes >= BODY.length && bytes < 1.1 * BODY.length, `${bytes} bytes are held`);
}

Deno.test("a body for several queues is stored once, read once after a kill, and goes with the last message", async () => {
  await using house = await AmqpHouse.open();
  using _publisher = await fannedOut(house);
  assert.equal(storedBytes(house), BODY.length);
  assertHeldOnce(house);
  await using after = await house.killed();
  assert.equal(after.amqp.host.queues.get("d")!.readyBytes, BODY.length);
  using client = await after.client({ frameMax: 4_096 });
  for (const name of ["a", "b"]) assert.ok(text(await client.get(name)) === BODY);
  assertHeldOnce(after);
  await client.send(amqp.ack(1, 0, true));
  await client.call(amqp.queuePurge(1, "c"), "purge-ok");
  await after.amqp.host.everythingSettled();
  assert.equal(storedBytes(after), BODY.length);
  await client.call(amqp.queueDelete(1, "d"), "queue.delete-ok");
  assert.equal(storedBytes(after), 0);
});

for (const body of [BODY, BODY.slice(0, 2_000)]) {
  Deno.test(`dead letters keep sharing a body of ${body.length} bytes`, async () => {
    await using house = await AmqpHouse.open();
    using client = await fannedOut(house, deadTo("dead"), body);
    for (const name of ["a", "b"]) await reject(client, name);
    await holds(house, "dead", 2);
    if (body === BODY) assertHeldOnce(house);
    await using after = await house.killed();
    using other = await after.client();
    for (const name of ["c", "d"]) await reject(other, name);
    await holds(after, "dead", 4);
    assert.equal(storedBytes(after), body.length);
    await after.restart();
    using last = await after.client();
    assert.deepEqual((await last.drain("dead")).map((got) => got === body), [
      true,
      true,
      true,
      true,
    ]);
  });
}

Deno.test("the storage check finds a message without its body, and a body of no message", async () => {
  await using house = await AmqpHouse.open();
  using _publisher = await fannedOut(house);
  house.execute("UPDATE saguin_amqp_body SET id = 99");
  const findings: string[] = [];
  const database = new DatabaseSync(house.house.database, { readOnly: true });
  checkAmqpTables(
    database,
    { finding: (line: string) => findings.push(line), progress() {} } as never,
  );
  database.close();
  assert.match(findings.join("\n"), /messages without their body[^]*bodies of no message/);
});

Deno.test("a large body in small frames is encoded only as the socket takes it", () => {
  const frames = new FrameWriter();
  const content = new Uint8Array(2 + 300_000);
  frames.return(1, 312, "", { exchange: "", routingKey: "", content, propertyBytes: 2 });
  const announced = frames.length;
  // Bytes that were copied already would not show this change.
  content[content.length - 1] = 7;
  let [sent, last]: [number, Uint8Array] = [0, new Uint8Array()];
  for (let piece; (piece = frames.output.take()); frames.output.release()) {
    assert.ok(piece.length <= LARGEST_PAGE_BYTES);
    [sent, last] = [sent + piece.length, piece.slice(-2)];
  }
  assert.deepEqual([sent, ...last], [announced, 7, 0xce]);
});
