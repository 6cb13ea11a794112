/** Messages that nobody is promised cause no flush. The site's `flush_interval` never ends. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { until } from "../../support/wait.ts";
import { CardSite } from "./site.ts";

const CLEAN = {};

Deno.test("X41 QoS 0 messages are stored and read without a flush", async () => {
  await using site = await CardSite.start();
  const screen = await site.client("screen", "log/#", 0, CLEAN);
  const meter = await site.client("meter", undefined, 0, CLEAN);
  await site.flush();
  const { flushes } = site.card;
  await meter.publish({ topic: "meter/power", payload: '{"n":1}', retain: true });
  await meter.publish({ topic: "jobs/print", payload: "page" });
  for (const payload of ["1", "2", "3"]) {
    await meter.publish({ topic: "log/power", payload });
    await screen.expectPublish("log/power", payload);
  }
  assert.deepEqual(site.server.sql("SELECT n FROM readings"), [1]);
  assert.equal(site.card.flushes, flushes);
});

Deno.test("X41 a QoS 0 record waits only for a promised one of its own channel", async () => {
  await using site = await CardSite.start();
  const screen = await site.client("screen", "log/#", 0, CLEAN);
  const meter = await site.client("meter", undefined, 0, CLEAN);
  const till = await site.client("till", undefined, 0, CLEAN);
  await site.flush();
  const { flushes } = site.card;
  site.card.stall();
  await till.publish({ topic: "jobs/print", qos: 1 });
  await until("the job's flush", () => site.card.flushes > flushes);
  await meter.publish({ topic: "log/power", payload: "first" });
  await screen.expectPublish("log/power", "first");

  await till.publish({ topic: "log/sale", payload: "promised", qos: 1, packetId: 2 });
  await till.publish({ topic: "log/power", payload: "second" });
  const stored = "SELECT count(*) FROM records WHERE channel = 'log'";
  await until("their commit", () => site.server.sql(stored)[0] === 3);
  await screen.pingreq();
  await screen.expectPingresp();
  site.card.resume();
  await screen.expectPublish("log/sale", "promised");
  await screen.expectPublish("log/power", "second");
  assert.equal(site.card.flushes, flushes + 2);
});

Deno.test("X41 a publish over HTTP causes no flush at QoS 0", async () => {
  await using site = await CardSite.start();
  await site.flush();
  const { flushes } = site.card;
  for (const qos of [0, 1]) {
    const url = `http://127.0.0.1:${site.httpPort}/v1/topics/log/power?qos=${qos}`;
    const answer = await fetch(url, { method: "POST", body: "1" });
    await answer.body?.cancel();
    assert.deepEqual([answer.status, site.card.flushes - flushes], [200, qos]);
  }
});

Deno.test("X41 a program reads over HTTP what it has just published there at QoS 0", async () => {
  await using site = await CardSite.start({ channels: "history: {type: append}" });
  const at = (path: string) => `http://127.0.0.1:${site.httpPort}/v1/${path}`;
  const post = async (body: string) =>
    await (await fetch(at("topics/history/a?qos=0"), { method: "POST", body })).text();
  await post("first");
  assert.equal(await (await fetch(at("topics/history/a"))).text(), "first");
  await post("second");
  const { records } = await (await fetch(at("channels/history/records"))).json();
  assert.deepEqual(records.map(({ payload }) => payload), ["first", "second"]);
});

Deno.test("X41 a transient AMQP message causes a flush only if its confirm promises it", async () => {
  await using site = await CardSite.start();
  const screen = await site.client("screen", "log/#", 0, CLEAN);
  const client = await site.amqp();
  await client.declare("kept", { durable: true, args: { "x-queue-type": "quorum" } });
  await site.flush();
  const { flushes } = site.card;
  await client.send(amqp.publish(1, "", "kept", "unconfirmed"));
  await client.call(amqp.confirmSelect(1), "select-ok");
  await client.call(amqp.publish(1, "amq.topic", "log.power", "transient"), "ack");
  await screen.expectPublish("log/power", "transient");
  assert.equal(site.card.flushes, flushes);
  await client.call(amqp.publish(1, "", "kept", "confirmed"), "ack");
  assert.equal(site.card.flushes, flushes + 1);
});
