/** Keeps tables from giving out an `_id` again, which rollups and readers would skip. */
import { hasTable } from "../../sqlite/workers/schema/upgrade.ts";
import { RangeReader } from "./key_ranges.ts";
import { WILD_OFFSET } from "./sound_rows.ts";
import { MISSING, type Salvaging } from "./table_copy.ts";

export function raiseSequences(salvaging: Salvaging): void {
  const { target, losses } = salvaging;
  if (!hasTable(target, "sqlite_sequence")) return;
  const whole = copySequences(salvaging);
  if (!whole) {
    losses.unsure.add("sqlite_sequence");
    guessSequences(salvaging);
  }
  keepHighestSequences(salvaging);
}

/** Adds the old sequences beside those that the copied rows have made. Returns false if any is lost. */
function copySequences({ file, target }: Salvaging): boolean {
  const insert = target.prepare("INSERT INTO sqlite_sequence VALUES (?, ?)");
  const rows = { from: "sqlite_sequence", key: ["rowid"], rest: ["name", "seq"] };
  return new RangeReader(file, rows, ([, name, last]) => {
    if (typeof name !== "string" || typeof last !== "bigint") return false;
    insert.run(name, last);
    return true;
  }).readAll();
}

/** An id was given out if an index names it as lost, or if a rollup has counted up to it. */
function guessSequences({ target }: Salvaging): void {
  const marks = [`SELECT of, max(id) FROM ${MISSING} WHERE id < ${WILD_OFFSET} GROUP BY of`];
  if (hasTable(target, "saguin_rollups")) {
    marks.push("SELECT definition ->> 'of', up_to FROM saguin_rollups");
  }
  target.prepare(
    `WITH marks(of, id) AS (${marks.join(" UNION ALL ")}) INSERT INTO sqlite_sequence ` +
      "SELECT of, id FROM marks JOIN sqlite_schema ON name = of WHERE sql LIKE '%AUTOINCREMENT%'",
  ).run();
}

function keepHighestSequences({ target }: Salvaging): void {
  target.prepare(
    "DELETE FROM sqlite_sequence WHERE rowid NOT IN " +
      "(SELECT id FROM (SELECT rowid AS id, max(seq) FROM sqlite_sequence GROUP BY name))",
  ).run();
}
