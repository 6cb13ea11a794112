/** The preview of a rule, beside what the rule does once it is saved. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { cheapHash } from "../auth/cheap_hash.ts";
import { rounds } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";
import { HOUR, InProcessServer, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { said } from "./sparkplug_site.ts";

const INGEST = `routes:
- {filter: t/#, table: dated, columns: {ts: TIMESTAMP, id: TEXT, v: REAL, state: TEXT}}
- {filter: t/#, table: keys}
- {filter: spBv1.0/#, table: edge, payload: sparkplug, columns: {v: {type: REAL, from: metrics.T}}}`;

const start = () => InProcessServer.start({ ingest: INGEST, editsFile: "edits.yaml" });
const routeOf = ({ table, devices = [], ...keys }) =>
  `ingest/${table}/alert-preview?${new URLSearchParams([
    ...Object.entries(keys),
    ...devices.map((by) => ["devices", by]),
  ])}`;
const edit = async (server, change) =>
  assert.equal(await server.status("POST", "/v1/operations/edits", change), 200);
const named = (all) => all.map(({ topic, by, value }) => JSON.stringify([topic, by, value])).sort();

/** Saves the rule, compares it with its preview, removes it, and returns the preview. */
async function compared(server: InProcessServer, rule, asked = {}) {
  const preview = await server.answer(routeOf({ ...rule, ...asked }));
  await edit(server, { change: "add-rule", name: "r", rule, ...asked });
  const { devices } = await until(
    "the rule to read its table",
    async () =>
      (await server.answer("alerts/status")).rules.find(({ devices }) => devices !== null),
  );
  await server.time.pass(SECOND);
  const { alerts } = await server.answer("alerts");
  await edit(server, { change: "remove-rule", name: "r" });
  assert.deepEqual(named(alerts), named(preview.devices.filter(({ meets }) => meets)));
  assert.deepEqual([devices, preview.complete], [preview.total, true]);
  assert.ok(preview.devices.every(({ by }) => rule.devices?.map(String).includes(by) ?? true));
  return preview;
}

const oneOf = fc.constantFrom;
const MESSAGES = fc.array(
  fc.record({
    device: oneOf("a", "b", "c"),
    way: oneOf("current", "current", "late", "in 2000", "undated", "Will", "empty"),
    id: oneOf("x", "y", 7, undefined),
    v: oneOf(1, 50, 99.5, "99", "nan", 1e30, null, undefined),
    state: oneOf("Online", "Offline", true, false, "", null, undefined),
  }),
  { minLength: 8, maxLength: 16 },
);
const RULES = fc.record({
  table: oneOf("dated", "keys"),
  level: oneOf("+", "+", "a"),
  naming: oneOf(
    {},
    { by: "id" },
    { by: "id", devices: ["x", 7] },
    { by: "id", devices: ["y", "007"] },
  ),
  condition: oneOf(
    { value: "v", above: "50" },
    { value: "v", above: "60", below: "2" },
    { value: "v", not_equals: "50" },
    { value: "state", equals: "false" },
    { value: "state", not_equals: "Online" },
    { value: "v", silent_for: "1h" },
    { silent_for: "1h" },
  ),
});

Deno.test("K23 a preview shows the devices and the alerts that the saved rule then has", async () => {
  await using server = await start();
  let [run, firing, well] = [0, 0, 0];
  await fc.assert(
    fc.asyncProperty(MESSAGES, RULES, async (messages, { table, level, naming, condition }) => {
      run++;
      for (const { device, way, ...fields } of messages) {
        await server.time.pass(SECOND);
        const ts = { late: server.now - HOUR, "in 2000": Date.UTC(2000, 0), undated: "?" }[way];
        const topic = `t/${run}/${device}`;
        const payload = way === "empty" ? "" : JSON.stringify({ ts: ts ?? server.now, ...fields });
        if (way !== "Will") await server.publish([topic, payload]);
        else {
          const rows = () => server.sql("SELECT count(*) FROM keys")[0];
          const before = rows();
          (await WireClient.connected(server.port, { will: { topic, payload, qos: 1 } })).close();
          await until("the Will", () => rows() > before, undefined, 2);
        }
      }
      const { total, meeting } = await compared(server, {
        table,
        topic: `t/${run}/${level}`,
        ...naming,
        ...condition,
      });
      firing += meeting;
      well += total - meeting;
    }),
    { seed: seeded("previews").below(2 ** 31), numRuns: rounds(20, 40), endOnFailure: true },
  );
  assert.ok(firing > 10 && well > 10, `${firing} fire, and ${well} are well`);
});

Deno.test("K23 so it does for retained messages that came before the route", async () => {
  await using server = await InProcessServer.start({ editsFile: "edits.yaml" });
  const dated = { columns: { ts: "TIMESTAMP", id: "TEXT", v: "REAL", state: "TEXT" } };
  const SAVES = fc.record({ retained: fc.boolean(), retention_period: oneOf("1h", "30d") });
  let [run, firing, well] = [0, 0, 0];
  const send = async ({ device, way, ...fields }, retain: boolean) => {
    await server.time.pass(SECOND);
    const ts = { late: server.now - HOUR, "in 2000": Date.UTC(2000, 0), undated: "?" }[way];
    const payload = way === "empty" ? "" : JSON.stringify({ ts: ts ?? server.now, ...fields });
    await server.publish([`t/${run}/${device}`, payload, { retain }]);
  };
  await fc.assert(
    fc.asyncProperty(MESSAGES, RULES, SAVES, async ([live, ...earlier], rule, save) => {
      const table = `t${++run}`;
      for (const message of earlier.slice(1, 5)) await send(message, true);
      server.time.passAtOnce(2 * HOUR);
      await send(earlier[0], true);
      const { retained, retention_period } = save;
      const route = {
        filter: `t/${run}/#`,
        table,
        retention_period,
        ...rule.table === "dated" && dated,
      };
      await edit(server, { change: "add-route", route, retained });
      await send(live, false);
      const keys = { table, topic: `t/${run}/${rule.level}`, ...rule.naming, ...rule.condition };
      const { total, meeting } = await compared(server, keys, { retained: true });
      firing += meeting;
      well += total - meeting;
    }),
    {
      seed: seeded("retained previews").below(2 ** 31),
      numRuns: rounds(12, 20),
      endOnFailure: true,
    },
  );
  assert.ok(firing > 3 && well > 3, `${firing} fire, and ${well} are well`);
});

Deno.test("K23 so it does for a silence, and for the births and data of Sparkplug", async () => {
  await using server = await start();
  await server.publish(["t/a", { v: 1 }], said("DBIRTH", "n/a", 99), said("DBIRTH", "n/b", 99));
  for (let i = 0; i < 2 * MINUTE; i += SECOND) await server.time.pass(SECOND);
  await server.publish(["t/b", { v: 1 }], said("DDATA", "n/b", 20));
  for (
    const rule of [{ table: "keys", silent_for: "1m" }, { table: "edge", value: "v", above: "80" }]
  ) {
    const { total, meeting } = await compared(server, rule);
    assert.deepEqual([total, meeting], [2, 1]);
  }
});

Deno.test("a preview names what would share an alert, but a plug that switches stays one device", async () => {
  await using server = await start();
  for (let i = 0; i < 12; i++) {
    const isOn = i % 2 === 0;
    await server.publish(
      ["t/plug", { v: isOn ? 55 : 0, state: isOn ? "ON" : "OFF", linkquality: 100 + i % 3 }],
      ["t/disks", { v: isOn ? 95 : 10, tags: { path: isOn ? "/" : "/data" }, uuid: `u${i}` }],
    );
  }
  const shown = async (keys) => {
    const { total, fields } = await server.answer(routeOf({ table: "keys", value: "v", ...keys }));
    return [
      total,
      ...fields.filter(({ splits }) => splits).map(({ name, examples }) => `${name} ${examples}`),
    ];
  };
  assert.deepEqual(await shown({ topic: "t/plug" }), [1]);
  assert.deepEqual(await shown({ topic: "t/disks" }), [1, "tags_path /,/data"]);
  assert.deepEqual(await shown({ table: "dated", topic: "t/disks" }), [1, "tags.path /,/data"]);
  assert.deepEqual(await shown({ topic: "t/disks", by: "tags_path" }), [2]);
  assert.deepEqual((await server.answer(routeOf({ table: "dated", value: "state" }))).values, [
    "OFF",
    "ON",
  ]);
});

Deno.test("K23 a preview reads a bounded part of a large table, and stores nothing", async () => {
  await using server = await start();
  server.sql(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 12000)
    INSERT INTO keys (_topic, _received_at, doc) SELECT 't/' || i, ${server.now}, '{"v": 9}' FROM n`);
  const written = () => Deno.readFileSync(`${server.place.database}-wal`);
  const before = written();
  const shown = async (topic: string) => {
    const { meeting, complete } = await server.answer(
      routeOf({ table: "keys", topic, value: "v", above: 5 }),
    );
    return [meeting, complete];
  };
  assert.deepEqual([await shown("t/+"), await shown("t/9999")], [[200, false], [1, true]]);
  assert.deepEqual(written(), before);
  assert.deepEqual((await server.answer("alerts")).alerts, []);
});

Deno.test("a preview needs the right to read its table, and says what is wrong with a rule", async () => {
  await using server = new InProcessServer({ ingest: INGEST });
  Deno.writeTextFileSync(
    `${server.place.directory}/operators`,
    `reader:${cheapHash("secret")}:/v1/operations/ingest/dated\n`,
  );
  await server.start();
  for (
    const [path, answer] of [
      ["keys/alert-preview", /^403/],
      ["dated/alert-preview?value=v&above=1", /^200/],
      [
        "dated/alert-preview?table=keys&value=other",
        /^400 value "other" is no column of table dated/,
      ],
      ["dated/alert-preview?value=v&above=warm", /^400 above "warm" is not a number/],
      ["dated/alert-preview?value=v&not_equals=on", /^400 not_equals "on" is no value of the REAL/],
      ["dated/alert-preview?topic=other", /^400 topic "other" matches no topic/],
      ["dated/alert-preview?abov=1", /^400 abov .*above/],
    ]
  ) {
    const { status, body } = await server.request(`ingest/${path}`, "GET", "reader");
    assert.match(`${status} ${body}`, answer);
  }
});
