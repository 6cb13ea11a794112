/** Rules that watch some of a topic's devices. */
import assert from "node:assert/strict";
import { InProcessServer, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";

const INGEST = `routes:
- {filter: radio/+, table: keys}
- {filter: radio/+, table: texts, columns: {id: TEXT, v: REAL}}
- {filter: radio/+, table: numbers, columns: {id: INTEGER, v: REAL}}`;

const WARM = { table: "numbers", by: "id", value: "v", above: "0" };
const SILENT = { table: "numbers", by: "id", silent_for: "10s" };

const withRules = (rules) => ({
  more: `alerts: ${JSON.stringify({ rules }).replaceAll('"above":"0"', '"above":0')}\n`,
});
const start = (rules?) =>
  InProcessServer.start({
    ingest: INGEST,
    channels: 'told: {type: append, filter: "$SYS/alerts/#"}',
    editsFile: "edits.yaml",
    ...rules && withRules(rules),
  });
const report = (server, v, ...ids) => server.publish(...ids.map((id) => ["radio/pi", { id, v }]));
const edit = (server, change) =>
  server.status("POST", "/v1/operations/edits", { name: "r", ...change });

async function firingAfter(server, seconds) {
  for (let i = 0; i < seconds; i++) await server.time.pass(SECOND);
  const { alerts } = await server.answer("alerts");
  return alerts.map(({ rule, topic, by }) => `${rule} ${topic} ${by}`).sort();
}

Deno.test("a listed name is a text, except in a column of numbers", async () => {
  const rules = ["keys", "texts", "numbers"].map((
    table,
  ) => [table, { ...WARM, table, devices: [42, "007"] }]);
  await using server = await start(Object.fromEntries(rules));
  await report(server, 5, 42, "42", 7, 420);
  const first = await firingAfter(server, 1);
  assert.deepEqual(first, [
    "keys radio/pi 42",
    "numbers radio/pi 42",
    "numbers radio/pi 7",
    "texts radio/pi 42",
  ]);
  await report(server, 5, "007");
  assert.deepEqual(
    await firingAfter(server, 1),
    [...first, "keys radio/pi 007", "texts radio/pi 007"].sort(),
  );
});

for (const [kind, all] of Object.entries({ limit: WARM, silence: SILENT })) {
  Deno.test(`a changed list of a ${kind} resolves only the removed devices, and fires none again`, async () => {
    await using server = await start();
    assert.equal(await edit(server, { change: "add-rule", rule: all }), 200);
    await report(server, 5, 1, 2, 3);
    await firingAfter(server, 12);
    for (const devices of [[1, 2], [2, 1], [1, 3]]) {
      const [{ rule: was }] = (await server.answer("edits")).rules;
      assert.equal(
        await edit(server, { change: "replace-rule", rule: { ...all, devices }, was }),
        200,
      );
      await server.restart();
      assert.deepEqual(
        await firingAfter(server, 12),
        devices.map((id) => `r radio/pi ${id}`).sort(),
      );
    }
    await server.stop();
    const told = server.payloads("told").map((text) => JSON.parse(text));
    assert.deepEqual(
      ["1", "2", "3"].map((id) =>
        told.filter(({ by }) => by === id).map(({ state }) => state).join()
      ),
      ["firing", "firing,resolved", "firing,resolved,firing"],
    );
  });
}

Deno.test("the page's file keeps any name as it is, and takes only a list", async () => {
  await using server = await start();
  const devices = ["007", "a, b", "null", "", "1e3", "${env:HOME}", "]\n#"];
  const rule = { ...WARM, table: "texts", devices };
  for (const wrong of [[], [[1]], [null], { a: 1 }, null, "42"]) {
    assert.equal(
      await edit(server, { change: "add-rule", rule: { ...rule, devices: wrong } }),
      400,
    );
  }
  for (const _ of ["first", "repeated"]) {
    assert.equal(await edit(server, { change: "add-rule", rule }), 200);
  }
  await server.restart();
  assert.deepEqual((await server.answer("edits")).rules, [{ name: "r", rule }]);
  await report(server, 5, ...devices, "a", 1000);
  assert.deepEqual(await firingAfter(server, 1), devices.map((id) => `r radio/pi ${id}`).sort());
});

Deno.test("a listed device that was never heard, or was deleted, counts as silent", async () => {
  const any = { ...SILENT, devices: [1, 2] };
  await using server = await start({ any, one: { ...any, topic: "radio/pi" } });
  await report(server, 5, 99);
  assert.deepEqual(await firingAfter(server, 6), []);
  await server.restart();
  assert.deepEqual(await firingAfter(server, 6), [
    "any radio/_ 1",
    "any radio/_ 2",
    "one radio/pi 1",
    "one radio/pi 2",
  ]);
  await report(server, 5, 1);
  assert.deepEqual(await firingAfter(server, 1), ["any radio/_ 2", "one radio/pi 2"]);
  assert.equal(await server.act("dismiss-device", { topic: "radio/pi", by: "2" }), 200);
  await server.restart();
  assert.deepEqual(await firingAfter(server, 12), [
    "any radio/_ 2",
    "any radio/pi 1",
    "one radio/pi 1",
  ]);
  await server.answer("ingest/numbers?id.eq=1", "DELETE");
  assert.deepEqual(await firingAfter(server, 1), ["any radio/_ 2"]);
  assert.deepEqual(await firingAfter(server, 12), [
    "any radio/_ 1",
    "any radio/_ 2",
    "one radio/pi 1",
  ]);
  await server.reload(withRules({ any: SILENT }));
  assert.deepEqual(await firingAfter(server, 12), ["any radio/pi 99"]);
});

Deno.test("when a listed device was last heard outlasts a restart and its rows", async () => {
  await using server = await start({ r: { ...WARM, devices: [1, 2] } });
  const last_reading = new Date(server.now).toISOString();
  await report(server, -5, 1, 99);
  await server.time.pass(SECOND);
  await server.stop();
  server.sql("DELETE FROM numbers");
  await server.start();
  assert.deepEqual(
    await until("the list", async () => (await server.answer("alerts/status")).rules[0].listed),
    [{ by: "1", last_reading }, { by: "2", last_reading: null }],
  );
});

Deno.test("hundreds of neighbours take no place in a rule, and hide no device in its preview", async () => {
  await using server = await start({ r: { ...WARM, devices: [942] } });
  await report(server, -19, 942, 942);
  await server.time.pass(SECOND);
  for (let from = 0; from < 300; from += 20) {
    await report(server, 20, ...Array.from({ length: 20 }, (_, i) => from + i));
  }
  assert.equal((await server.answer("alerts/status")).rules[0].devices, 1);
  const route = "ingest/numbers/alert-preview?by=id&value=v&above=0";
  const all = await server.answer(route);
  assert.deepEqual([all.total, all.choices.length, all.choices[0].by], [301, 100, "942"]);
  const { total, meeting, unheard, choices } = await server.answer(
    `${route}&devices=942&devices=943`,
  );
  assert.deepEqual([total, meeting, unheard, choices], [1, 0, ["943"], all.choices]);
});

Deno.test("a retained message that a saved route stores ends the wait for its listed device", async () => {
  await using server = await start();
  const addRoute = (filter) =>
    server.status("POST", "/v1/operations/edits", {
      change: "add-route",
      route: { filter, table: "saved" },
      retained: true,
    });
  await server.publish(["barn/pi", { id: 1 }, { retain: true }]);
  await addRoute("shed/pi");
  await edit(server, { change: "add-rule", rule: { ...SILENT, table: "saved", devices: [1] } });
  await addRoute("barn/pi");
  await until("its row", async () => (await server.answer("alerts/status")).rules[0].last_reading);
  assert.deepEqual(await firingAfter(server, 12), ["r barn/pi 1"]);
});
