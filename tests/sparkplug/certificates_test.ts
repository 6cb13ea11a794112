/** Which births get a certificate, how long it stays, and what happens if it cannot be stored. */
import assert from "node:assert/strict";
import { BridgeSite, Ear, lineOf, numbered, publish, rule, to } from "../bridge/sites.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { AWARE, C, certificatesAt, DBIRTH, NBIRTH, untilCertificates } from "./aware.ts";

const ACTING = { actions: true, scopes: "everything" };
const NOT_AUTHORIZED = 0x87;
const QUOTA_EXCEEDED = 0x97;

async function answerTo(site: BridgeSite, topic: string, payload: string): Promise<number> {
  using client = await WireClient.connected(site.port, { clientId: "node" });
  await client.publish({ topic, payload, qos: 1 });
  return (await client.expect("puback")).reasonCode;
}

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`N90 each accepted birth gets a certificate, and nothing else does (${provider})`, async () => {
    await using site = await BridgeSite.start({
      provider,
      mqtt: AWARE,
      ...ACTING,
      broker: "retained: {retention_period: 1s}",
      otherProviders: ({ directory }) => `far: {type: sqlite, file_path: ${directory}/far.db}`,
      channels: `log: {type: append, filter: "spBv1.0/log/#"}
far: {type: latest, filter: "spBv1.0/far/#", storage: far}
jobs: {type: queue, filter: "spBv1.0/jobs/#", max_bytes: 2KiB}`,
    });
    const births = ["far", "jobs", "log", "plain"].map((group) => `spBv1.0/${group}/NBIRTH/n`);
    using node = await WireClient.connected(site.port, { clientId: "burst" });
    for (let n = 1; n <= 12; n++) {
      const properties = { messageExpiry: 1 };
      await node.publish({
        topic: births[n % 4],
        payload: `${n}`,
        qos: 1,
        packetId: n,
        properties,
      });
    }
    for (let n = 1; n <= 12; n++) await node.expectPuback(n);
    const kept = births.map((topic, i) => `${topic}=${[12, 9, 10, 11][i]}`);
    assert.deepEqual(await certificatesAt(site), kept);

    assert.equal(await answerTo(site, births[1], "x".repeat(3_000)), QUOTA_EXCEEDED);
    await publish(
      site,
      ...["g/NBIRTH/n/d", "g/DBIRTH/n", "g/NBIRTH/", "NBIRTH/n", "g/NDEATH/n", "g/NDATA/NBIRTH/n"]
        .map((rest) => `spBv1.0/${rest}=x`),
      "other/g/NBIRTH/n=x",
      { topic: births[3], payload: "", retain: true },
      { topic: "old", payload: "x", retain: true },
    );
    await site.said(/retention removed records/);
    assert.deepEqual(await certificatesAt(site), kept);

    using ear = await Ear.at(site, C + births[0]);
    assert.equal(await site.act("delete-retained", { topic: C + births[0] }), 200);
    await ear.upTo([`${C}${births[0]}=`]);
    await site.erase("spBv1.0/log/+/n/#");
    assert.deepEqual(await certificatesAt(site), [kept[1], kept[3]]);
  });
}

Deno.test("N90 a birth that crosses a bridge in either direction gets a certificate", async () => {
  const channels = 'plant: {type: append, filter: "spBv1.0/#"}';
  await using centre = await BridgeSite.start({ mqtt: AWARE, channels: undefined });
  await using gateway = await BridgeSite.start({ channels });
  const births = numbered(40, (n) => `spBv1.0/g/DBIRTH/n/d${n % 2}=${n}`);
  await publish(gateway, ...births);
  const rules = [
    rule("out", "spBv1.0/#", { topic: "north/spBv1.0/$#" }),
    rule("in", "south/#"),
    rule("in", `${C}south/#`, { topic: `${C}forged/$#` }),
  ];
  await gateway.reload({ channels, mqtt: AWARE, bridges: { up: to(centre, rules) } });
  await untilCertificates(centre, births.slice(-2).map((line) => `north/${line}`));
  await publish(centre, `south/${NBIRTH}=down`);
  await gateway.said(/only the broker publishes below/);
  await untilCertificates(gateway, [`south/${NBIRTH}=down`]);
});

Deno.test("N91 only the broker publishes certificates, and only while they are on", async () => {
  await using site = await BridgeSite.start(ACTING);
  await publish(site, `${NBIRTH}=unseen`, { topic: `${C}own`, payload: "mine", retain: true });
  await site.reload({ ...ACTING, mqtt: AWARE });
  await publish(site, `${DBIRTH}=seen`);
  assert.equal(await answerTo(site, `${C}own`, "x"), NOT_AUTHORIZED);
  assert.equal(await answerTo(site, C + DBIRTH, "x"), NOT_AUTHORIZED);
  assert.equal(await site.act("publish", { topic: C + DBIRTH, payload: "x", retain: true }), 409);
  using client = await WireClient.open(site.port);
  await client.connect({ clientId: "liar", will: { topic: C + DBIRTH, payload: "x" } });
  await client.expectConnack(0x90);
  assert.deepEqual(await certificatesAt(site), ["own=mine", `${DBIRTH}=seen`]);

  await site.reload(ACTING);
  await publish(site, `${NBIRTH}=unseen`, `${C}${DBIRTH}=free`);
  assert.deepEqual(await certificatesAt(site), ["own=mine"]);

  await site.reload({ ...ACTING, mqtt: AWARE });
  await publish(site, `${DBIRTH}=seen`);
  await site.crash({});
  assert.deepEqual(await certificatesAt(site), ["own=mine"]);
});

Deno.test("N92 a certificate that cannot be stored is reported, and its birth is delivered", async () => {
  await using site = await BridgeSite.start({
    mqtt: AWARE,
    actions: true,
    providerKeys: "max_bytes: 2MiB",
    limits: "max_topic_levels: 6\nmax_message_size: 256KiB",
    channels: 'plant: {type: latest, filter: "spBv1.0/#"}',
  });
  const problems = async () =>
    (await site.get("/v1/operations/overview/status")).includes("sparkplug_certificates");
  using ear = await Ear.at(site, "spBv1.0/#");
  await publish(site, `${NBIRTH}=small`, `${DBIRTH}=deep`);
  await site.said(/cannot store a Sparkplug certificate.*vat.*max_topic_levels/);
  await until("the problem", problems);
  await site.erase(DBIRTH);

  using filler = await WireClient.connected(site.port, { clientId: "filler" });
  let count = 0;
  do await filler.publish({
    topic: `fill/${count++}`,
    payload: "x".repeat(5e4),
    qos: 1,
    retain: true,
  }); while ((await filler.expect("puback")).reasonCode === 0);
  // This makes room for the birth, but not for its certificate too.
  for (let n = 0; n < 6; n++) {
    await publish(site, { topic: `fill/${n}`, payload: "", retain: true });
  }
  const large = `${NBIRTH}=${"y".repeat(2e5)}`;
  await publish(site, large);
  await ear.upTo([`${DBIRTH}=deep`, large]);
  assert.equal(ear.heard.filter((each) => lineOf(each) === large).length, 1);
  await site.said(/cannot store a Sparkplug certificate.*NBIRTH.*retried=true/);
  await untilCertificates(site, []);

  await site.erase("fill/#");
  await untilCertificates(site, [large]);
  await until("the end of the problem", async () => !await problems());
});
