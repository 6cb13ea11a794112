/**
 * At `max_bytes` a batch fails as a whole, although a retained message that replaces another needs no room.
 * A bridged one never comes without a copy for its bridge's buffer, so it would be refused for ever.
 */
import { FIRST_OF_ENTRY, isNoteOfBatch, RowKind } from "../../../database/requests/messages.ts";
import { rowMayUseReserve, rowUsesAlertsShare } from "../../../database/writes/reserve.ts";
import type { Unpacker } from "../../../database/requests/packing.ts";

/** The first rows of a batch's publishes. */
export interface LoneValues {
  /** Those that write nothing but a retained message. */
  readonly values: ReadonlySet<number>;
  readonly others: readonly number[];
}

/** Returns undefined unless the retained messages of a failed batch are worth a try without the rest. */
export function loneValues(rows: Unpacker): LoneValues | undefined {
  const values = new Set<number>();
  const others: number[] = [];
  rows.rewind();
  for (let i = 0; rows.next(); i++) {
    if ((rows.kind & FIRST_OF_ENTRY) === 0) {
      if (values.delete(i - 1)) others.push(i - 1);
    } else if (isNoteOfBatch(rows) || rowMayUseReserve(rows) || rowUsesAlertsShare(rows)) {
      // Such a batch is tried publish by publish, and in its order.
      return undefined;
    } else if (rows.kind === (RowKind.Retain | FIRST_OF_ENTRY)) values.add(i);
    else others.push(i);
  }
  return values.size > 0 && others.length > 0 ? { values, others } : undefined;
}
