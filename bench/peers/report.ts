import { whole } from "../support/measure.ts";

export interface Plan {
  readonly rounds: number;
  /** Everything is as short as it can be, and peers that are slow to start are left out. */
  readonly smoke: boolean;
}

export interface Comparison {
  /** The load and the unit. */
  readonly what: string;
  readonly ours: number;
  readonly peer: string;
  readonly theirs: number;
}

/** The loads of the table of who stores before it answers. */
export const LOADS = [
  { who: "Eight publishers", how: "64 in flight each", connections: 8, window: 64 },
  { who: "One publisher", how: "20 in flight", connections: 1, window: 20 },
  { who: "One publisher", how: "awaits each answer", connections: 1, window: 1 },
] as const;
export const LOAD_NAMES = LOADS.map(({ who, how }) => `${who}, ${how}`);

/** A row of the table of who stores before it answers. */
export interface Storing {
  readonly name: string;
  readonly ours: boolean;
  /** What a power cut loses of the acknowledged messages. */
  readonly loses: string;
  /** Publishes that were acknowledged just before a SIGKILL, and those that were there afterwards. */
  readonly acknowledged: number;
  readonly kept: number;
  /** Acknowledged publishes a second, for each of `LOADS`. */
  readonly rates: readonly number[];
  /** The median wait of the publisher that awaits each answer. */
  readonly loneMs: number;
}

export const NOTHING = "Nothing";

export function flushesFirst({ loses }: Storing): boolean {
  return loses === NOTHING;
}

/** Compares the figure of the first broker with that of each other one. */
export function besideEach(
  what: string,
  brokers: readonly { name: string }[],
  [ours, ...theirs]: readonly number[],
): Comparison[] {
  return brokers.slice(1).map(({ name }, i) => ({ what, ours, peer: name, theirs: theirs[i] }));
}

export function figure(value: number): string {
  return value >= 10 || value === 0 ? whole(value) : value.toPrecision(2);
}

export function comparisonsTable(rows: readonly Comparison[]): string {
  return markdown(
    ["What", "saguin", "Beside", "Its figure", "Ratio"],
    rows.map((
      { what, ours, peer, theirs },
      i,
    ) => [
      ...what === rows[i - 1]?.what ? ["", ""] : [what, figure(ours)],
      peer,
      figure(theirs),
      theirs > 0 ? figure(ours / theirs) : "",
    ]),
  );
}

export function storingTable(rows: readonly Storing[]): string {
  return markdown(
    [
      "Acknowledged messages a second",
      ...LOAD_NAMES,
      "Its median wait, ms",
      "Kept after `kill -9`",
      "A power cut loses",
    ],
    rows.map((
      { name, kept, acknowledged, rates, loneMs, loses },
    ) => [name, ...rates.map(whole), loneMs.toFixed(2), `${kept} of ${acknowledged}`, loses]),
  );
}

export function markdown(heads: readonly string[], rows: readonly string[][]): string {
  return [heads, heads.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |`).join("\n");
}

/** Replaces what stands between the comments `name` and `/name`. */
export function replaceBlock(text: string, name: string, block: string): string {
  const opening = `<!-- ${name} -->`;
  const [from, to] = [text.indexOf(opening), text.indexOf(`<!-- /${name} -->`)];
  if (from < 0 || to < from) throw new Error(`there is no block ${opening}`);
  return `${text.slice(0, from)}${opening}\n${block}\n\n${text.slice(to)}`;
}
