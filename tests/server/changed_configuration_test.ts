/** What the check, a reload and a start say when a configuration leaves stored data behind. */
import assert from "node:assert/strict";
import { START } from "../broker/rig.ts";
import { command } from "../support/same_thread.ts";
import { DAY, InProcessServer } from "../support/server.ts";

const ROLLUP = "rollups: [{table: hours, every: 1h, values: [v, w]}]";
const COLUMNS = "columns: {v: REAL, w: REAL}";
const route = (...keys: string[]) => `routes: [{filter: row/+, table: t, ${keys}}]`;

async function warningsOf({ file }: InProcessServer): Promise<string> {
  const { code, stderr } = await command("--check-config", file, "--strict");
  assert.equal(code, 0, stderr);
  return stderr;
}

Deno.test("the check warns of each change that takes rows or figures out of queries, and of no other", async () => {
  await using server = new InProcessServer({ ingest: route(COLUMNS, ROLLUP) });
  // The check goes by the machine's clock.
  server.time.begin(Date.now() - START - 10 * DAY);
  await server.start();
  await server.publish(["row/a", { v: 1, w: 2 }]);
  await server.time.leap(10 * DAY);
  await server.publish(["row/a", { v: 1, ts: server.now }]);
  await server.rolledUp("t");
  await server.stop();

  const onlyV = ROLLUP.replace(", w", "");
  const cases: [ingest: string | undefined, says: RegExp][] = [
    [route(COLUMNS, ROLLUP), /^$/],
    [route("columns: {v: REAL, w: REAL, x: TEXT}", ROLLUP, "retention_period: 11d"), /^$/],
    [undefined, /table t has no route/],
    [route(COLUMNS), /rollup hours is not configured/],
    [route(COLUMNS, onlyV), /rollup hours loses the value w,/],
    [route("columns: {v: REAL}", onlyV), /column w of table t is removed.*1 of 2 sampled rows/],
    [
      route("columns: {v: REAL, w: {type: REAL, from: z}}", ROLLUP),
      /column w of table t is changed/,
    ],
    [route(COLUMNS, ROLLUP, "retention_period: 8d"), /retention_period 8d deletes rows of table t/],
    [
      route(COLUMNS, ROLLUP.replace("}", ", retention_period: 8d}")),
      /deletes figures of rollup hours/,
    ],
    [
      route("columns: {v: REAL, w: REAL, ts: TIMESTAMP}"),
      /time column ts.*lack it \(1 of 2 sampled rows\)/,
    ],
  ];
  for (const [ingest, says] of cases) {
    server.configure({ ingest });
    assert.match(await warningsOf(server), says, ingest);
  }

  server.configure({ ingest: route(COLUMNS, ROLLUP.replace("1h", "1d")) });
  assert.equal((await command("--check-config", server.file, "--strict")).code, 1);
});

Deno.test("a reload adds a channel and a table, and an invalid file changes nothing", async () => {
  await using server = await InProcessServer.start({ channels: "log: {type: append}" });
  const channels = "log: {type: append}\nnews: {type: append}";
  assert.equal(await server.reload({ channels, ingest: route("colums: {}") }), false);
  await server.publish(["news/a", "early"]);

  assert.equal(await server.reload({ ingest: route(COLUMNS) }), true);
  await server.publish(["news/a", "late"], ["row/a", { v: 1 }]);
  assert.deepEqual([server.payloads("news"), server.sql("SELECT v FROM t")], [["late"], [1]]);
});

Deno.test("a channel that has left the file keeps its records until a deletion or a drop takes them", async () => {
  await using server = await InProcessServer.start({
    channels: "log: {type: append}\nold: {type: append}\nempty: {type: append}",
  });
  await server.publish(["log/a", "1"], ["old/a", "2"], ["old/b", "3"]);
  await server.reload({ channels: "log: {type: append}" });
  assert.equal(await server.act("drop-channel", { channel: "old" }), 409);
  await server.stop();
  const warnings = await warningsOf(server);
  assert.match(warnings, /\bold\b.*2 records/);
  assert.doesNotMatch(warnings, /empty/);

  await server.start();
  await server.answer("data?topic=old/a", "DELETE");
  assert.deepEqual(server.payloads("old").filter(Boolean), ["3"]);
  assert.equal(await server.act("drop-channel", { channel: "log" }), 409);
  assert.equal(await server.act("drop-channel", { channel: "old" }), 200);
  assert.deepEqual([server.payloads("old"), server.payloads("log")], [[], ["1"]]);
  assert.deepEqual(server.sql("SELECT 1 FROM channels WHERE name = 'old'"), []);
});
