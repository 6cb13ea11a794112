/** A choice of topics for a suggested table. The page uses this file too. */

/** The topics that a route could store, and what they would take. */
export interface FilterChoice {
  readonly filter: string;
  readonly topics: number;
  readonly messages_per_day: number;
  readonly table_bytes: number;
  /** In a table of single values, the part of `table_bytes` for messages that fill no column. */
  readonly other_form_bytes?: number;
  readonly rollup_bytes: number;
}

export function isMostlyOtherForm(
  { table_bytes, other_form_bytes = 0, rollup_bytes }: FilterChoice,
): boolean {
  return 2 * other_form_bytes > table_bytes + rollup_bytes;
}
