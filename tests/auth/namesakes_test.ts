/** Users of different sources are different users, even if they have one name. */
import assert from "node:assert/strict";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { askAt } from "../http/gateway.ts";
import { openDatabase } from "../support/database.ts";
import { basic } from "../support/http.ts";
import { KEPT } from "./jwt/site.ts";
import { assertSessionsKeptApart, ID_NOT_VALID, Namesakes, PASSWORD, token } from "./namesakes.ts";

const will = { topic: "status", payload: "offline", qos: 1, retain: true } as const;

for (const [name, storage] of [["SQLite", {}], ["snapshots", { snapshots: true }]] as const) {
  Deno.test(`G1.8 a namesake neither resumes nor ends a session, on ${name}`, async () => {
    await using site = await Namesakes.start(storage);
    await assertSessionsKeptApart(site);
  });
}

Deno.test("G1.8 a namesake gets no connected client's id, over MQTT or HTTP", async () => {
  await using site = await Namesakes.start();
  using device = await site.connected("token", { clientId: "device" });
  await site.refusesOthers("token", "device");
  const post = async (password: string) => {
    const asked = { headers: basic("pump", password), body: "x" };
    return (await askAt(site.ports.http, "POST", "/v1/topics/a?client_id=device", asked)).status;
  };
  assert.deepEqual([await post(PASSWORD), await post(token())], [403, 202]);
  await device.pingreq();
  await device.expectPingresp();
});

Deno.test("G1.8 a password and a certificate share a session, and a name that changes its source begins anew", async () => {
  await using site = await Namesakes.start();
  const device = { clientId: "device", ...KEPT };
  await (await site.connected("token", device)).disconnect();
  await site.reloadUsers("pump");
  const stranger = await site.offer("password", { ...device, userName: "other" });
  stranger.client.close();
  assert.equal(stranger.connack.reasonCode, ID_NOT_VALID);
  await (await site.connected("password", device, false)).disconnect();
  await (await site.connected("certificate", device, true)).disconnect();
  await (await site.connected("password", device, true)).disconnect();
  await site.reloadUsers();
  await (await site.connected("token", device, false)).disconnect();
});

Deno.test("G1.8 a stored session that names no source goes by its name, until it is resumed", async () => {
  await using site = await Namesakes.start();
  const device = { clientId: "device", ...KEPT };
  using _ = await site.connected("certificate", {
    ...device,
    will: { ...will, properties: { willDelay: 3_000 } },
  });
  await site.broker.stop();
  {
    using database = openDatabase(site.broker.database);
    assert.equal(database.prepare("UPDATE sessions SET login = NULL").run().changes, 1);
  }
  await site.broker.startAgain();
  const stranger = await site.offer("password", { ...device, userName: "other" });
  stranger.client.close();
  assert.equal(stranger.connack.reasonCode, ID_NOT_VALID);
  await (await site.connected("token", device, true)).disconnect();
  await site.restart("kill");
  await site.refusesOthers("token", "device");
});

for (const clientId of ["device", "another"]) {
  Deno.test(`G1.8 a namesake with the id ${clientId} does not withdraw a Will that a restart cut off`, async () => {
    await using site = await Namesakes.start({ broker: "session: {will_grace: 3s}" });
    using _ = await site.connected("certificate", { clientId: "device", will });
    await site.restart("kill");
    using namesake = await site.connected("token", { clientId, will });
    await namesake.publish({ topic: "status", payload: "online", qos: 1, packetId: 1 });
    await namesake.expect("puback");
    using watcher = await site.other();
    await watcher.subscribe({ subscriptions: [{ filter: "status", qos: 1 }] });
    await watcher.expectSuback(1, [1]);
    await watcher.expectPublish("status", "offline");
  });
}

Deno.test("an AMQP queue is not the own queue of a namesake", async () => {
  await using site = await Namesakes.start();
  const as = (password: string) =>
    AmqpClient.connected(site.ports.amqp, { user: "pump", password });
  const limited = (filter: string) => as(token({ acl: { sub: [filter] } }));
  using ofBackEnd = await as(PASSWORD);
  await ofBackEnd.declare("theirs", { durable: true });
  using first = await limited("a");
  await first.declare("mine", { durable: true });
  await site.restart("kill");
  using second = await limited("b");
  assert.deepEqual(await second.drain("mine"), []);
  await second.send(amqp.get(1, "theirs"));
  await second.expectChannelClose(403);
});
