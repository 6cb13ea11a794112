/** A stop that begins while CONNECTs wait for storage. */
import assert from "node:assert/strict";
import { connecting, durable, published } from "../../support/clients.ts";
import { House } from "../../support/house.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

const KEPT = { cleanStart: false, properties: { sessionExpiry: 600 } };
const WILL = { topic: "gone/device", payload: "gone", qos: 1, retain: true };

const CONNECTS = {
  "a new session": { known: false, options: KEPT, place: "sessions.begin" },
  "a resumed session": { known: true, options: KEPT, place: "sessions.save" },
  "a clean start": { known: true, options: { ...KEPT, cleanStart: true }, place: "sessions.begin" },
  "a Will without a session": { known: false, options: {}, place: "sessions.begin" },
};

for (const [name, { known, options, place }] of Object.entries(CONNECTS)) {
  Deno.test(`M48 a stop waits for the CONNECT of ${name}, and ends it like all others`, async () => {
    await using house = await House.open({ provider: "sqlite" });
    if (known) {
      await (await durable(house, "device")).client.disconnect();
      await house.away("device");
    }
    using other = await house.client({ clientId: "other" });
    const gate = house.faults.hold(place);
    using device = await connecting(house, { clientId: "device", ...options, will: WILL });
    await until("the CONNECT to wait", () => gate.waiting === 1);

    let stopped = false;
    const stop = house.broker.stopSessions().then(() => stopped = true);
    await other.expectClose();
    await device.expectSilence(20);
    assert.equal(stopped, false);
    gate.open();
    await device.expectConnack();
    await device.expectClose();
    await stop;

    if ("properties" in options) {
      assert.equal(house.rows("SELECT client FROM sessions").length, 1);
      assert.notEqual(house.broker.sessions.get("device")!.lifetime.awaySince, 0n);
    }
    assert.equal(house.broker.sessions.get("device")!.will.armed?.topic, WILL.topic);
    await house.stop();
    assert.deepEqual(house.log.lines.filter(({ level }) => level === "error"), []);
  });
}

Deno.test("M48 a CONNECT that is read after the stop began is refused and stores nothing", async () => {
  await using house = await House.open({ provider: "sqlite" });
  await house.broker.stopSessions();
  for (const [level, code] of [[5, 0x88], [4, 3]] as const) {
    using late = await WireClient.open(house.port, level);
    await late.connect({ level, clientId: "late", cleanStart: false, will: WILL });
    await late.expectConnack(code);
  }
  assert.deepEqual(house.rows("SELECT client FROM sessions"), []);
});

Deno.test("M48 a stop makes the last attempt to undo a CONNECT at once", async (context) => {
  for (const mended of [true, false]) {
    await context.step(mended ? "which succeeds" : "which fails", async () => {
      await using house = await House.open({ provider: "sqlite" });
      house.faults.refuse("sessions.end", "failed", mended ? 1 : Infinity);
      // No CONNACK fits into three bytes.
      const properties = { ...KEPT.properties, maximumPacketSize: 3 };
      using _device = await connecting(house, { clientId: "device", ...KEPT, properties });
      await until("the undo to fail", () => house.log.lines.some(({ level }) => level === "error"));
      await house.broker.stopSessions();
      assert.equal(house.rows("SELECT client FROM sessions").length, mended ? 0 : 1);
    });
  }
});

Deno.test("M48 a stop logs no error for the reads of the subscribers that it has disconnected", async () => {
  await using house = await House.open({
    provider: "sqlite",
    providerKeys: "read_connections: 1",
    channels: "log: {type: append}\nstate: {type: latest}",
  });
  using device = await house.client();
  for (const topic of ["log/a", "state/a", "plain/a"]) {
    await published(device, topic, "1", { retain: true });
  }
  await house.restart();
  const [provider] = house.providers.values();
  provider.deps.reads.pause();
  using reader = await house.client();
  const subscriptions = ["log/#", "state/#", "plain/#"].map((filter) => ({ filter, qos: 1 }));
  await reader.subscribe({ subscriptions });
  await reader.expect("suback");
  await house.stop();
  assert.deepEqual(house.log.lines.filter(({ level }) => level === "error"), []);
});
