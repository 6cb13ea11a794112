/** The fields by which a suggested table tells devices apart: its presets, and the user's choice. */
import assert from "node:assert/strict";
import { DOCUMENTED } from "../alerts/documented_devices.ts";
import { rulesOf, Server } from "../support/server.ts";

Deno.test("the devices of a suggested table", async (context) => {
  const rule = rulesOf(context);
  await using server = await Server.start({ editsFile: "edits.yaml" });
  const suggested = (topic: string, query = "") =>
    server.answer(`messages/suggestion?topic=${topic}${query}`);
  const presetAfter = async (topic: string, message: (i: number) => unknown) => {
    for (let i = 0; i < 6; i++) {
      await server.publish([topic, message(i)]);
      await server.answer(`messages/last?topic=${topic}`);
    }
    return (await suggested(topic)).by;
  };
  const presetOf = ({ topics: [topic], message }) =>
    presetAfter(topic, (i) => message(i % 2, false));
  const onOrOff = (i: number) => i % 2 ? "ON" : "OFF";

  await rule("tags whose values differ come first", async () => {
    const differing = ["tags.device", "tags.path"];
    assert.deepEqual(await presetOf(DOCUMENTED["Telegraf's lines"]), [
      ...differing,
      "measurement",
      "tags.fstype",
      "tags.host",
      "tags.mode",
    ]);
    assert.deepEqual(await presetOf(DOCUMENTED["Telegraf's JSON"]), differing);
  });

  await rule("a state does not, and nor does a tag that some rows lack", async () => {
    assert.deepEqual(
      await presetAfter("zigbee2mqtt/plug", (i) => ({ state: onOrOff(i), power: i % 2 * 55 })),
      [],
    );
    assert.equal(
      (await presetAfter("relay", (i) => `relay,state=${onOrOff(i)} w=1`))[0],
      "measurement",
    );
    assert.equal(
      (await presetAfter("batch", (i) => `cpu,cpu=c${i % 2} idle=1\nmem used=2`))[0],
      "measurement",
    );
  });

  await rule("an item's id that is new in each message is no device", async () => {
    assert.deepEqual(await presetOf(DOCUMENTED.EdgeX), ["deviceName"]);
    assert.deepEqual(
      await presetAfter(
        "counted",
        (i) => ({ readings: [{ id: i, name: `probe ${i % 2}`, value: 1 }] }),
      ),
      ["name"],
    );
  });

  await rule("it stays one if a gateway sends only the tags that have changed", async () => {
    assert.deepEqual(await presetAfter("changes", (i) => ({ values: [{ id: `tag${i}`, v: 1 }] })), [
      "id",
    ]);
  });

  await rule("a choice never narrows unique, and changes no saved rollup", async () => {
    await presetAfter(
      "kepware",
      (i) => ({ values: [{ id: `tag${i}`, line: "L1", v: 1, q: true, t: server.now }] }),
    );
    const unique = ({ unique, columns }) =>
      unique.map((name) => columns[name]?.from ?? name).join();
    const [preset, none, other] = await Promise.all(
      ["", "&by=", "&by=line"].map(async (query) => (await suggested("kepware", query)).route),
    );
    assert.deepEqual([preset, none, other].map(unique), [
      "_topic,id,t,q",
      "_topic,id,t,q",
      "_topic,line,id,t,q",
    ]);
    assert.deepEqual(other.rollups[0].by, ["device", "line"]);
    const both = (await suggested("kepware", "&by=id&by=line")).route;
    for (const route of [preset, both]) {
      await server.status("POST", "/v1/operations/edits", { change: "add-route", route });
    }
    assert.deepEqual((await server.answer("ingest")).rows[0].rollups[0].by, ["device", "id"]);
    assert.equal((await server.request("messages/suggestion?topic=kepware&by=lime")).status, 400);
  });
});
