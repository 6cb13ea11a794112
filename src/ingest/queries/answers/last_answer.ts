/** The answer with the newest row of each series. */
import type { Cell, ScannedRow } from "../../../storage/contract/ingest.ts";
import type { AfterWills } from "../../facts/after_wills.ts";
import type { WillNotes } from "../../facts/wills.ts";
import { NewestRows } from "../collectors.ts";
import { FutureRows } from "../future_rows.ts";
import type { QueryResult } from "../query.ts";
import { LaterUndatedRows, NOTE_ON_UNSET_CLOCK } from "../unset_clocks.ts";
import { type Inquiry, resultOf } from "./inquiry.ts";

/**
 * @param horizon the time at which "far in the future" begins; see `FutureRows`. It is ignored if
 *   the query has an end time.
 * @param witnesses see `UndatedSpans`
 */
export async function answerLast(
  inquiry: Inquiry,
  horizon: number,
  witnesses: readonly number[],
  wills: WillNotes | undefined,
): Promise<QueryResult> {
  const { by, values, skipsNull, time, to } = inquiry.query;
  if (to !== undefined || time === "_received_at") horizon = Infinity;
  const scans = skipsNull ? values.map((value) => [value]) : [values];
  const memory = inquiry.collect<ScannedRow[], NewestRows>(NewestRows);
  const undated: LaterUndatedRows[] = [];
  const afterWills: (AfterWills | undefined)[] = [];
  for (const [index, some] of scans.entries()) {
    const asked = {
      ...inquiry.scan,
      columns: [...by, ...some],
      newestBy: by,
      present: skipsNull ? some[0] : undefined,
    };
    afterWills.push(wills && await inquiry.applyWills(wills, asked));
    const scan = afterWills[index]?.scan ?? asked;
    undated.push(await LaterUndatedRows.of(scan, by, witnesses, (s) => inquiry.pieces(s)));
    let anyAhead = false;
    const future = new FutureRows(horizon);
    const add = (row: ScannedRow) => {
      const isAhead = row[1] >= horizon;
      anyAhead ||= isAhead;
      const group = inquiry.groupOf(row);
      future.add(group, row);
      undated[index].add(row);
      memory.collector.add(group, isAhead ? scans.length + index : index, row, afterWills[index]);
    };
    await inquiry.read(scan, add);
    if (!anyAhead) continue;
    await inquiry.read({ ...scan, to: horizon }, add);
    for await (const [group, id] of future.laterArrivals(scan, by, (s) => inquiry.pieces(s))) {
      memory.collector.add(group, 2 * scans.length + index, [id, id, ...group]);
    }
  }
  for (const each of afterWills) await each?.finish();
  const result = await resultOf(
    inquiry.scan.table,
    inquiry.scan.columns,
    memory,
    ([group, , , found]) => {
      const row: [time: number, ...Cell[]] = [-Infinity, ...group];
      for (let index = 0; index < scans.length; index++) {
        const plausible = found[index];
        const ahead = found[scans.length + index];
        const arrived = found[2 * scans.length + index] ?? plausible;
        const byTime = ahead && !(arrived?.[0] > ahead[0]) ? ahead : plausible;
        const newest = byTime && (afterWills[index]?.answer(group, byTime) ?? byTime);
        row[0] = Math.max(row[0], newest?.[1] ?? -Infinity);
        row.push(...newest?.slice(2 + by.length) ?? [null]);
      }
      return row;
    },
  );
  return { ...result, notes: undated.some(({ exist }) => exist) ? [NOTE_ON_UNSET_CLOCK] : [] };
}
