/** Taking an import back, as import.md says, also after its rows have expired into a rollup. */
import assert from "node:assert/strict";
import { command } from "../support/same_thread.ts";
import { InProcessServer } from "../support/server.ts";
import { until } from "../support/wait.ts";

const INGEST = `routes:
- filter: plant/+
  table: t
  levels: {device: 2}
  columns: {ts: TIMESTAMP, value: REAL}
  retention_period: 30d
  rollups: [{table: days, every: 1d, by: [device], values: [value]}]`;

const UNDO_ALL = "ingest/t?_message_id=import";

/** The broker's clock shows January 2026, so the days of October have expired and those of December have not. */
function plant() {
  const server = new InProcessServer({ ingest: INGEST });
  return Object.assign(server, {
    /** Imports `value` at noon of each day of 2025, and returns the deletion that the command prints. */
    async imports(value: number, ...days: string[]) {
      const file = `${server.place.directory}/history.csv`;
      const lines = days.map((day) => `2025-${day}T12:00:00Z,plant/kiln,${value}\n`);
      Deno.writeTextFileSync(file, `time,topic,value\n${lines.join("")}`);
      const { code, stdout, stderr } = await command(
        "--import",
        file,
        "--table=t",
        "--config",
        server.file,
      );
      assert.equal(code, 0, stderr);
      return stdout.match(/DELETE \S*(ingest\/[^\s,]+)/)?.[1];
    },
    async startUntilRows(count: number) {
      await server.start();
      await until("retention", () => server.sql("SELECT _id FROM t").length === count);
    },
    async sums() {
      const { rows } = await server.answer("ingest/t/series?every=1d&figures=sum&values=value");
      return Object.fromEntries(rows.map(({ time, value_sum }) => [time.slice(5, 10), value_sum]));
    },
  });
}

Deno.test("N40 the printed deletion takes back one import with its expired rows, and only that file can come again", async () => {
  await using site = plant();
  const right = () => site.imports(1, "10-01", "12-20");
  const wrong = () => site.imports(10, "10-02", "10-03", "12-20");
  await right();
  const undo = await wrong();
  await site.startUntilRows(2);
  assert.deepEqual(await site.sums(), { "10-01": 1, "10-02": 10, "10-03": 10, "12-20": 11 });

  const { rows, kept } = await site.answer(undo!, "DELETE");
  assert.deepEqual([rows, kept], [1, undefined]);
  assert.deepEqual(await site.sums(), { "10-01": 1, "12-20": 1 });

  await site.stop();
  await right();
  await wrong();
  assert.deepEqual(site.sql("SELECT value FROM t ORDER BY _id"), [1, 10, 10, 10]);
});

Deno.test("N40 buckets that two expired imports share are kept and listed, until all imports are undone", async () => {
  await using site = plant();
  await site.imports(1, "10-01", "10-02", "10-04");
  const undo = await site.imports(10, "10-01", "10-02", "10-03", "10-04");
  await site.startUntilRows(0);

  const { kept } = await site.answer(undo!, "DELETE");
  const span = (from: string, to: string) => (
    {
      rollup: "days",
      group: ["kiln"],
      from: `2025-${from}T00:00:00.000Z`,
      to: `2025-${to}T00:00:00.000Z`,
    }
  );
  assert.deepEqual(kept, [span("10-01", "10-03"), span("10-04", "10-05")]);
  assert.deepEqual(await site.sums(), { "10-01": 11, "10-02": 11, "10-04": 11 });

  await site.answer(UNDO_ALL, "DELETE");
  assert.deepEqual(await site.sums(), {});
});

Deno.test("N40 an undo takes only what its conditions select, and never a live reading", async () => {
  await using site = plant();
  await site.imports(10, "10-01", "10-02", "10-03", "10-04");
  await site.startUntilRows(0);
  await site.publish(["plant/kiln", { ts: "2025-10-04T08:00:00Z", value: 100 }]);
  const all = { "10-01": 10, "10-02": 10, "10-03": 10, "10-04": 110 };

  await site.answer(`${UNDO_ALL}&device=oven`, "DELETE");
  assert.deepEqual(await site.sums(), all);
  // Nothing says any longer on which side of this time the row lay.
  await site.answer(`${UNDO_ALL}&ts.lt=2025-10-01T06:00:00Z`, "DELETE");
  assert.deepEqual(await site.sums(), all);
  await site.answer(`${UNDO_ALL}&ts.gte=2025-10-02T00:00:00Z&ts.lt=2025-10-03T00:00:00Z`, "DELETE");
  assert.deepEqual(await site.sums(), { "10-01": 10, "10-03": 10, "10-04": 110 });
  await site.answer(UNDO_ALL, "DELETE");
  assert.deepEqual(await site.sums(), { "10-04": 100 });
});

Deno.test("N40 a file can be imported again only when an undo has taken all its rows", async () => {
  await using site = plant();
  const file = () => site.imports(1, "12-20", "12-21", "12-22");
  const afterUndo = async (path: string) => {
    await site.start();
    await site.answer(path, "DELETE");
    await site.stop();
    await file();
    return site.sql("SELECT _id FROM t ORDER BY 1");
  };
  await file();
  assert.deepEqual(await afterUndo(`${UNDO_ALL}&topic=plant/oven`), [1, 2, 3]);
  assert.deepEqual(await afterUndo(`${UNDO_ALL}&device=oven`), [1, 2, 3]);
  assert.deepEqual(await afterUndo("ingest/t/1-1?_message_id=import"), [2, 3]);
  assert.deepEqual(await afterUndo("ingest/t/3-3?_message_id=import"), [2]);
  assert.deepEqual(await afterUndo("ingest/t/1-3?_message_id=import"), [4, 5, 6]);
});

Deno.test("N40 buckets whose rows expired without a note are kept and listed, from the oldest import on", async () => {
  await using site = plant();
  await site.start();
  await site.publish(["plant/kiln", { ts: "2025-09-01T12:00:00Z", value: 100 }]);
  await site.rolledUp("t");
  await site.stop();
  await site.imports(10, "10-01");
  await site.startUntilRows(1);
  await site.stop();
  // An older broker wrote none of these notes.
  site.sql("DELETE FROM latest_values WHERE topic GLOB '*/expir*'");
  await site.start();

  const { kept } = await site.answer(UNDO_ALL, "DELETE");
  assert.deepEqual(kept.map(({ from }) => from.slice(5, 10)), ["10-01"]);
  assert.deepEqual(await site.sums(), { "09-01": 100, "10-01": 10 });
});
