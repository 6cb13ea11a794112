/** The requirements of chapter 10 of Sparkplug 3.0 for an aware MQTT server, by their ids. */
import assert from "node:assert/strict";
import { BridgeSite, Ear, lineOf, publish } from "../bridge/sites.ts";
import { sparkplug } from "../ingest/sparkplug.ts";
import { subscribed } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";
import { AWARE, C, certificatesAt, DBIRTH, NBIRTH } from "./aware.ts";

const BIRTHS = [{
  topic: NBIRTH,
  ofTopic: "tck-id-conformance-mqtt-aware-nbirth-mqtt-topic",
  ofRetain: "tck-id-conformance-mqtt-aware-nbirth-mqtt-retain",
}, {
  topic: DBIRTH,
  ofTopic: "tck-id-conformance-mqtt-aware-dbirth-mqtt-topic",
  ofRetain: "tck-id-conformance-mqtt-aware-dbirth-mqtt-retain",
}];

Deno.test("N90 the profile of a Sparkplug aware server", async (t) => {
  await using site = await BridgeSite.start({ mqtt: AWARE });
  const will = async (topic: string, payload: Uint8Array | string, retain: boolean) => {
    const will = { topic, payload, qos: 1, retain };
    (await WireClient.connected(site.port, { level: 4, clientId: "node", will })).close();
  };
  const passesAt = async (qos: number) => {
    using ear = await Ear.at(site, `spBv1.0/qos${qos}/#`, qos);
    await publish(site, { topic: `spBv1.0/qos${qos}/NDATA/n`, payload: "21", qos });
    const got = await ear.next();
    assert.deepEqual([lineOf(got), got.qos], [`spBv1.0/qos${qos}/NDATA/n=21`, qos]);
  };

  await t.step("tck-id-conformance-mqtt-qos0", () => passesAt(0));

  await t.step("tck-id-conformance-mqtt-qos1", () => passesAt(1));

  await t.step("tck-id-conformance-mqtt-will-messages", async () => {
    using ear = await Ear.at(site, "spBv1.0/STATE/host");
    await will("spBv1.0/STATE/host", "offline", true);
    const got = await ear.next();
    assert.deepEqual([lineOf(got), got.qos, got.retain], ["spBv1.0/STATE/host=offline", 1, true]);
  });

  await t.step("tck-id-conformance-mqtt-retained", async () => {
    const state = (host: string, payload: string) => ({
      topic: `spBv1.0/STATE/${host}`,
      payload,
      retain: true,
    });
    await publish(site, state("host", ""), state("other", "old"), state("other", "online"));
    using ear = await Ear.at(site, "spBv1.0/STATE/+");
    await publish(site, "spBv1.0/STATE/end=.");
    const heard = await ear.upTo(["spBv1.0/STATE/end=."]);
    assert.deepEqual(heard, ["spBv1.0/STATE/other=online", "spBv1.0/STATE/end=."]);
    assert.deepEqual(ear.heard.map(({ retain }) => retain), [true, false]);
  });

  await t.step("tck-id-conformance-mqtt-aware-basic", async () => {
    using ear = await Ear.at(site, "spBv1.0/dairy/#");
    await publish(site, { topic: NBIRTH, payload: "n", qos: 0 }, `${DBIRTH}=d`);
    assert.deepEqual(await ear.upTo([`${DBIRTH}=d`]), [`${NBIRTH}=n`, `${DBIRTH}=d`]);
    assert.deepEqual(ear.heard.map(({ qos, retain }) => [qos, retain]), [[0, false], [1, false]]);
    using late = await Ear.at(site, "#");
    await publish(site, "end=.");
    assert.ok((await late.upTo(["end=."])).every((line) => !line.includes("BIRTH")));
  });

  await t.step("tck-id-conformance-mqtt-aware-store", async () => {
    await publish(site, `${NBIRTH}=newer`, { topic: DBIRTH, payload: "newest", qos: 2 });
    await site.crash();
    assert.deepEqual(await certificatesAt(site), [`${DBIRTH}=newest`, `${NBIRTH}=newer`]);
  });

  for (const { topic, ofTopic, ofRetain } of BIRTHS) {
    const payload = sparkplug(1_700_000_000_000, { name: topic, alias: 200, int: -1 });

    await t.step(ofTopic, async () => {
      using host = await WireClient.connected(site.port, { clientId: "host" });
      await subscribed(host, C + topic, 0, { retainHandling: 2 });
      using node = await WireClient.connected(site.port, { level: 4, clientId: "north" });
      await node.publish({ topic, payload });
      await host.expectPublish(C + topic, payload);
    });

    await t.step(ofRetain, async () => {
      using host = await WireClient.connected(site.port, { level: 4, clientId: "host" });
      await subscribed(host, C + topic, 1);
      assert.equal((await host.expectPublish(C + topic, payload)).retain, true);
    });
  }

  await t.step("tck-id-conformance-mqtt-aware-ndeath-timestamp: the time stays", async () => {
    const payload = sparkplug(1_700_000_000_000, { name: "bdSeq", int: 7 });
    using ear = await Ear.at(site, "spBv1.0/dairy/NDEATH/north");
    await will("spBv1.0/dairy/NDEATH/north", payload, false);
    assert.deepEqual([...(await ear.next()).payload], [...payload]);
  });
});
