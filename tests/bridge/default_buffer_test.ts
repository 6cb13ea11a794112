/** What a bridge's default buffer takes, and when it gives up room. */
import assert from "node:assert/strict";
import { published, subscribed } from "../support/clients.ts";
import { text } from "../support/house.ts";
import { SECOND } from "../support/server.ts";
import { FailingGateway } from "./failing_gateway.ts";
import { numbered, rule, to } from "./sites.ts";

const BULK = "x".repeat(50_000);

Deno.test("D18.97 births, data and deaths wait at QoS 0 and in order, but commands do not", async () => {
  await using gateway = await FailingGateway.start({}, (peer) => ({
    up: to(peer, [
      rule("out", "spBv1.0/#"),
      rule("out", "north/#"),
      rule("out", "plant/#", { topic: "spBv1.0/$#" }),
    ]),
  }));
  await gateway.cutLink();
  const node = await gateway.client();
  const kept = ["NBIRTH/n", "DBIRTH/n/d", "DDATA/n/d", "NDATA/n", "DDEATH/n/d", "NDEATH/n"];
  const roots = [["spBv1.0/a"], ["north/spBv1.0/b"], ["plant/c", "spBv1.0/c"]];
  for (const [root] of roots) {
    for (const [topic, retain] of [["NCMD/n"], ["DCMD/n/d"], ["NCMD/n", true], ["OTHER/n"]]) {
      await published(node, `${root}/${topic}`, "1", { qos: 0, retain: retain === true });
    }
    for (const topic of kept) await published(node, `${root}/${topic}`, "1", { qos: 0 });
    await published(node, `${root}/NDEATH/last`, "1");
  }
  await gateway.server.restart();
  await gateway.restoreLink();
  for (const [root, remote = root] of roots) {
    const heard = await gateway.heardUpTo(`${remote}/NDEATH/last=1`);
    assert.deepEqual(
      heard.filter((line) => line.startsWith(remote)),
      [...kept, "NDEATH/last"].map((topic) => `${remote}/${topic}=1`),
    );
  }
});

for (const provider of ["sqlite", "memory"] as const) {
  const cutOff = async () => {
    const gateway = await FailingGateway.start({
      provider,
      broker: "",
      providerKeys: "max_bytes: 4MiB",
      limits: "max_message_size: 64KiB",
      channels: "log: {type: append}",
    }, (peer) => ({ up: to(peer, [rule("out", "up/#"), rule("out", "alarm/#")]) }));
    await gateway.cutLink();
    return gateway;
  };

  Deno.test(`D18.96 default buffers below a quarter keep all in full storage, in ${provider}`, async () => {
    await using gateway = await cutOff();
    const device = await gateway.client();
    const stores = async (topic: string, payload: string) => {
      await device.publish({ topic, payload, qos: 1, packetId: 1 });
      const { reasonCode = 0 } = await device.expect("puback");
      assert.ok([0, 0x97].includes(reasonCode));
      return reasonCode === 0;
    };
    for (let n = 0; n < 55; n++) await published(device, "log/a", BULK);
    for (let n = 0; n < 12; n++) await published(device, `up/${n}`, BULK);
    while (await stores("log/a", BULK));
    assert.equal(await stores("up/refused", BULK), false);
    await gateway.server.time.pass(3 * SECOND);
    await gateway.restoreLink();
    assert.deepEqual(
      await gateway.heardUpTo(`up/11=${BULK}`),
      numbered(12, (n) => `up/${n}=${BULK}`),
    );
    assert.deepEqual(await gateway.server.problems("bridge_loss"), []);
  });

  Deno.test(`D18.95 full storage still replaces a bridged retained message, in ${provider}`, async () => {
    await using gateway = await cutOff();
    const device = await gateway.client();
    const state = (n: number) => String(n).padEnd(300);
    const codeOf = async (topic: string, payload: string, retain = false) => {
      await device.publish({ topic, payload, qos: 1, packetId: 1, retain });
      return (await device.expect("puback")).reasonCode ?? 0;
    };
    const retained = async () => {
      const reader = await gateway.client();
      await subscribed(reader, "up/state");
      return text(await reader.expectPublish());
    };
    await gateway.restoreLink();
    assert.equal(await codeOf("up/state", state(1), true), 0);
    await gateway.heardUpTo(`up/state=${state(1)}`);
    await gateway.server.time.pass(3 * SECOND);
    for (const size of [50_000, 2_000, 100]) while (await codeOf("log/a", "x".repeat(size)) === 0);
    // The first copies may still fit into a page that has room.
    for (let n = 2; n <= 40; n++) assert.equal(await codeOf("up/state", state(n), true), 0);
    assert.deepEqual(
      await gateway.heardUpTo(`up/state=${state(40)}`),
      numbered(40, (n) => `up/state=${state(n + 1)}`),
    );
    await gateway.cutLink();
    assert.equal(await codeOf("up/state", state(41), true), 0x97);
    assert.equal(await retained(), state(40));
    await published(device, "up/state", state(42), { qos: 0, retain: true });
    assert.equal(await codeOf("log/a", BULK), 0x97);
    assert.equal(await retained(), state(42));
  });

  Deno.test(`D18.96 the largest default buffer yields its oldest only in full storage, in ${provider}`, async () => {
    await using gateway = await cutOff();
    const device = await gateway.client();
    await published(device, "alarm/fire", "1");
    for (let n = 0; n < 66; n++) await published(device, `up/${n}`, BULK);
    await gateway.server.time.pass(3 * SECOND);
    assert.equal((await gateway.report()).lag_records, 67);
    assert.deepEqual(await gateway.server.problems("bridge_loss"), []);
    for (let n = 0; n < 40; n++) await published(device, "log/a", BULK);
    await gateway.server.time.pass(3 * SECOND);
    await gateway.restoreLink();
    await gateway.heardUpTo("alarm/fire=1");
    const came = (await gateway.heardUpTo(`up/65=${BULK}`)).filter((line) => line.startsWith("up"));
    const lost = 66 - came.length;
    assert.ok(came.length >= 20 && lost > 0, `${lost}`);
    assert.deepEqual(came, numbered(came.length, (n) => `up/${lost + n}=${BULK}`));
    const [problem] = await gateway.server.problems("bridge_loss");
    assert.match(problem, new RegExp(` ${lost} records to full storage .max_bytes.$`));
    const { unsent, last_drop } = await gateway.report();
    assert.equal(unsent.keep_full, lost);
    assert.match(last_drop, /storage was at its max_bytes/);
  });
}
