/** The preview of a rule whose table has no row yet. */
import assert from "node:assert/strict";
import { offeredValues, probablyMeant } from "../../page/views/state_values.ts";
import { kindOfValues } from "../../src/operations/tables/value_kind.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { basic } from "../support/http.ts";
import { InProcessServer } from "../support/server.ts";
import { said } from "./sparkplug_site.ts";

const INGEST = `routes:
- {filter: t/list, table: t, each: items}
- {filter: t/lines, table: t, payload: influx}
- {filter: t/#, table: t}
- {filter: spBv1.0/#, table: edge, payload: sparkplug, columns: {v: {type: REAL, from: metrics.T}}}`;

const routeOf = ({ table = "t", ...keys }) =>
  `ingest/${table}/alert-preview?${new URLSearchParams(keys)}`;
const judged = (
  { devices, values },
) => [devices.map(({ received_at: _, ...rest }) => rest), values];

Deno.test("K23 a preview judges a last message as it would judge the message's rows", async () => {
  await using server = await InProcessServer.start({ ingest: INGEST });
  const items = [1, 2, 3, 99].map((v) => ({ id: `d${v}`, v }));
  for (
    const [rule, counts, ...messages] of [
      [{ value: "leak", equals: "true" }, [2, 1], ["t/a", { leak: false }], ["t/b", { leak: 1 }]],
      [{ topic: "t/c", value: "payload", not_equals: "Online" }, [1, 1], ["t/c", "online"]],
      [{ topic: "t/c", value: "payload", above: "20" }, [1, 1], ["t/c", "21.5\0"]],
      [{ value: "v", by: "id", above: "50" }, [4, 1], ["t/list", { items }]],
      [{ value: "fields_used", below: "5" }, [1, 0], ["t/lines", "disk used=7"]],
      [{ topic: "t/lines", value: "payload", equals: "off" }, [1, 1], ["t/lines", "off"]],
      [
        { table: "edge", value: "v", above: "80" },
        [1, 1],
        said("DBIRTH", "n/a", 20),
        said("DDATA", "n/a", 99),
      ],
    ]
  ) {
    await server.publish(...messages);
    const ofRows = await server.answer(routeOf(rule));
    server.sql(`DELETE FROM ${rule.table ?? "t"}`);
    const last = await server.answer(routeOf({ ...rule, last_messages: true }));
    assert.deepEqual([last.has_rows, last.total, last.meeting], [false, ...counts]);
    assert.deepEqual(judged(last), judged(ofRows));
    assert.equal((await server.answer(routeOf(rule))).total, 0);
  }
});

Deno.test("a preview reads a bounded number of last messages, and only for those who may see them", async () => {
  await using server = new InProcessServer({ ingest: INGEST });
  const line = (name: string, more = "") =>
    `${name}:${cheapHash("secret")}:/v1/operations/ingest${more}\n`;
  Deno.writeTextFileSync(
    `${server.place.directory}/operators`,
    line("rows") + line("messages", ",/v1/operations/messages"),
  );
  await server.start();
  await server.publish(...Array.from({ length: 201 }, (_, i) => [`t/${i}`, { v: 9 }]));
  server.sql("DELETE FROM t");
  const shownTo = async (name: string) => {
    const { body } = await server.request(
      routeOf({ value: "v", last_messages: true }),
      "GET",
      name,
    );
    const { total, values, complete } = JSON.parse(body);
    return [total, values, complete];
  };
  assert.deepEqual(await shownTo("rows"), [0, [], true]);
  assert.deepEqual(await shownTo("messages"), [200, ["9"], false]);
});

Deno.test("a number that ends in NUL is a number for the page, and keeps its place for programs", async () => {
  const channels = "log: {type: append, filter: probe}";
  await using server = await InProcessServer.start({ channels });
  await server.publish(["probe", "21.5\0\0"]);
  const { numbers, states } = await server.answer("messages/last?topic=probe");
  assert.deepEqual([numbers, states], [[["payload", 21.5]], [["payload", "21.5\0\0"]]]);
  const url = `http://127.0.0.1:${server.operationsPort}/v1/operations/messages/csv?topic=probe`;
  const csv = await fetch(url, { headers: basic("operator", "secret") });
  assert.match(await csv.text(), /^_time,_offset,/);
  assert.equal(kindOfValues(["21.5\0", "nan\0", "unknown\0"]), "number");
});

Deno.test("the form offers the opposite of a state in the device's own spelling", () => {
  assert.deepEqual(
    ["false", "Online", "ON\n", "0", "open", "0.5"].map((seen) => offeredValues([seen])),
    [["false", "true"], ["Offline", "Online"], ["OFF\n", "ON\n"], ["0", "1"], ["open"], ["0.5"]],
  );
});

Deno.test("the form questions a state only if it takes a living device for the bad one", () => {
  assert.equal(probablyMeant("plug/LWT", "Offline", true), "Online");
  assert.equal(probablyMeant("state", "online", false), "offline");
  assert.equal(probablyMeant("shelly1/online", "false", true), "true");
  assert.equal(probablyMeant("shelly1/online", "false", false), undefined);
  assert.equal(probablyMeant("state", "offline", false), undefined);
  assert.equal(probablyMeant("water_leak", "true", false), undefined);
});
