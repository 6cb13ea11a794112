/** The fields by which a suggested table tells devices apart: its presets, and the user's choice. */
import assert from "node:assert/strict";
import { DOCUMENTED } from "../alerts/documented_devices.ts";
import { InProcessServer, rulesOf } from "../support/server.ts";

Deno.test("the devices of a suggested table", async (context) => {
  const rule = rulesOf(context);
  await using server = await InProcessServer.start({ editsFile: "edits.yaml" });
  const suggested = (topic: string, query = "") =>
    server.answer(`messages/suggestion?topic=${topic}${query}`);
  const presetAfter = async (topic: string, message: (i: number) => unknown, count = 6) => {
    for (let i = 0; i < count; i++) {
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

  await rule(
    "nor does one that changes now and then, or tells less than the measurement",
    async () => {
      assert.equal(
        (await presetAfter("link", (i) => `net,phase=${i === 3 ? "retrying" : "up"} code=1`))[0],
        "measurement",
      );
      const lines = ["freezer,unit=C", "fridge,unit=C", "door,unit=n"];
      assert.equal((await presetAfter("kitchen", (i) => `${lines[i % 3]} v=1`))[0], "measurement");
    },
  );

  await rule("a tag has a column beside any number of values", async () => {
    const fields = Object.fromEntries(Array.from({ length: 40 }, (_, i) => [`f${i}`, 0.5]));
    await presetAfter("wide/disk", () => ({ fields, tags: { path: "/" } }), 1);
    const { columns, rollups } = (await suggested("wide/disk")).route;
    assert.deepEqual([columns["tags.path"], rollups[0].values.length], ["TEXT", 32]);
  });

  await rule("an item's id that is new in each message is no device", async () => {
    assert.deepEqual(await presetOf(DOCUMENTED.EdgeX), ["deviceName"]);
    assert.deepEqual(
      await presetAfter(
        "counted",
        (i) => ({ readings: [{ id: i, name: `probe ${i % 2}`, value: 1 }] }),
        20,
      ),
      ["name"],
    );
  });

  await rule(
    "it stays one if a gateway sends only what has changed, or its devices in turn",
    async () => {
      assert.deepEqual(
        await presetAfter("turns", () => ({ sensors: [{ id: crypto.randomUUID(), temp: 1 }] })),
        ["id"],
      );
      assert.deepEqual(
        await presetAfter("changes", (i) => ({ values: [{ id: `tag${i}`, v: 1 }] })),
        [
          "id",
        ],
      );
    },
  );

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
