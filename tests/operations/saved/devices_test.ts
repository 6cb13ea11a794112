// The edits set-device and remove-device, on a broker in this process.
import assert from "node:assert/strict";
import { InProcessServer, MINUTE, rulesOf } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { PageRequests } from "./page_requests.ts";

const SITE = `
ingest:
  routes:
    - {filter: tele/+, table: plugs, columns: {power: REAL}}
alerts:
  rules:
    much: {table: plugs, value: power, above: 100}
    long: {table: plugs, value: power, above: 100, for: 2m}
devices:
  - {name: Boiler, topics: [heat/#]}
`;

const ODD_IDS = [
  ...[
    "rtl_433/events#7",
    "a #b",
    " a ",
    "'",
    '"',
    "\\n",
    "${env:HOME}",
    "!include x",
    "*a",
    "a: b",
  ],
  ...["7", "007", "-1", "1e3", "true", "null", "none", "~", "-", "...", "[a, b]", "__proto__"],
  ...["Küche/温度/🌡️", "e\u0301", "\u00e9", "a\u2028b", "\ufeffa", "a\u00a0", "\uffff"],
];

Deno.test("saved devices", async (context) => {
  const step = rulesOf(context);
  await using site = await InProcessServer.start({ editsFile: "edits.yaml", more: SITE });
  const page = new PageRequests(site.operationsPort);
  const file = `${site.place.directory}/edits.yaml`;
  const set = async (device: object) => (await page.change("set-device", { device })).devices;
  const remove = async (id: string) =>
    (await page.change("remove-device", { device: { id } })).devices;
  const id = "tele/pump";
  await site.rulesHaveRead();

  await step("change only the keys that are given, and go with their last key", async () => {
    const [name, topics] = ["Pond pump", ["pond/#"]];
    assert.deepEqual(await set({ id, name }), [{ id, name }]);
    assert.deepEqual(await set({ id, hidden: true, topics }), [{ id, name, hidden: true, topics }]);
    assert.deepEqual(await set({ id, name: "" }), [{ id, hidden: true, topics }]);
    assert.deepEqual(await set({ id, hidden: false }), [{ id, topics }]);
    assert.equal(await set({ id, topics: [] }), undefined);
    assert.equal(await set({ id, hidden: false }), undefined);
    assert.match(Deno.readTextFileSync(file), /^devices: *\n$/m);
  });

  await step("leave a table, a firing alert and a rule's wait as they are", async () => {
    const firing = async () =>
      (await page.get("alerts")).alerts.map(({ rule, since }) => `${rule} ${since}`).sort();
    await site.publish([id, { power: 200 }]);
    await site.time.pass(1.5 * MINUTE);
    const [much, ...others] = await firing();
    assert.deepEqual([much.split(" ")[0], others], ["much", []]);
    await set({ id, name: "Pond pump", hidden: true });
    await site.time.pass(MINUTE);
    const [long, same] = await firing();
    assert.deepEqual([long.split(" ")[0], same], ["long", much]);
    await site.publish([id, { power: 300 }]);
    assert.deepEqual(await page.plotted("plugs", id, "power"), [2, 500]);
    assert.equal(await remove(id), undefined);
  });

  await step("come back from the file exactly, whatever their ids", async () => {
    const devices = ODD_IDS.map((id) => ({ id, name: `${id}!` }));
    for (const device of devices) await set(device);
    await site.restart();
    assert.deepEqual((await page.get("edits")).devices, devices);
    for (const [i, id] of ODD_IDS.entries()) {
      assert.deepEqual(await remove(id) ?? [], devices.slice(i + 1));
    }
  });

  await step("are refused with a reason for the form", async () => {
    const before = Deno.readTextFileSync(file);
    for (
      const [device, reason] of [
        [{ id: "Boiler", hidden: true }, /409.*saguin.yaml describes this device/],
        [{ id: "Boiler", hidden: false }, /409.*saguin.yaml describes this device/],
        [{ name: "Pump" }, /400.*needs its id/],
        [{ id: 7, name: "Pump" }, /400.*needs its id/],
        [{ id, name: "a\nb" }, /400.*"name .* has a control character/],
        [{ id, name: "x".repeat(201) }, /400.*"name .* is too long/],
        [{ id, name: null }, /400.*is null/],
        [{ id, hidden: "maybe" }, /400.*"hidden /],
        [{ id, topics: ["a/#/b"] }, /400.*is no topic filter/],
        [{ id, colour: "red" }, /400.*colour/],
      ] as const
    ) await assert.rejects(set(device), reason);
    await assert.rejects(remove("Boiler"), /409.*saguin.yaml describes this device/);
    await assert.rejects(remove(id), /404/);
    assert.equal(Deno.readTextFileSync(file), before);
  });

  await step("keep the id and the comment of an entry that was written by hand", async () => {
    Deno.writeTextFileSync(
      file,
      "devices:\n  # By the pond.\n  - {name: Pump, topics: [pond/#]}\n",
    );
    assert.deepEqual(await set({ id: "Pump", name: "Old pump" }), [
      { id: "Pump", name: "Old pump", topics: ["pond/#"] },
    ]);
    assert.match(Deno.readTextFileSync(file), /# By the pond\./);
  });

  await step("come back from the copy of a missing file, beside newer ones", async () => {
    await set({ id, name: "lost" });
    await site.stop();
    Deno.removeSync(file);
    await site.start();
    await until("the problem", async () => `${await page.problems()}` === "critical edits_file");
    await set({ id, name: "newer" });
    const { devices } = await page.change("put-back");
    assert.deepEqual(devices.map(({ name }) => name), ["newer", "Old pump"]);
  });

  await step("yield to the configuration at a reload, and can still be removed", async () => {
    assert.ok(await site.reload({ more: `${SITE}  - {id: ${id}, name: Main}\n` }));
    assert.match(JSON.stringify(await page.get("config")), /"name":"Main"/, "it is in force");
    await assert.rejects(set({ id, name: "other" }), /409/);
    assert.deepEqual((await remove(id)).map(({ id }) => id), ["Pump"]);
  });
});
