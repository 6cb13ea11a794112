import type { CopySummary } from "../../backup/copy.ts";
import type { Offset } from "../../record.ts";

/** Stored data whose loss can give somebody a right, if the configuration uses that data. */
export type RightAtRisk = "users" | "amqp_permissions" | "token_keys";

export interface ChannelLoss {
  readonly channel: string;
  count: number;
  atLeast?: boolean;
  /** Empty for a `latest` channel, whose index does not have the offsets. */
  readonly offsets: [first: Offset, last: Offset][];
  /** Only for an `append` channel or a bridge's buffer. */
  needs?: LossNeeds;
}

/** The three counts add up to the lost records of a log. */
export interface LossNeeds {
  /** The records that some reader had not acknowledged. */
  readonly needed: number;
  /** Those who needed the most come first. */
  readonly readers: readonly { readonly name: string; readonly count: number }[];
  readonly unknown: number;
  /** Why nothing is known of those. */
  readonly doubts: readonly string[];
  /** The records that every known reader had passed. */
  readonly passed: number;
}

interface TableLoss {
  readonly table: string;
  readonly rows: number;
  readonly atLeast: boolean;
}

export interface SalvageReport extends CopySummary {
  readonly rights: readonly RightAtRisk[];
  readonly lostRecords: readonly ChannelLoss[];
  readonly lostRows: readonly TableLoss[];
  /** Sentences on the losses that cannot be counted. */
  readonly uncounted: readonly string[];
  /** A sentence for each file of which the disk cannot read some blocks. */
  readonly unreadable: readonly string[];
}

export class Losses {
  readonly channels = new Map<string, ChannelLoss>();
  readonly tables = new Map<string, number>();
  /** The tables that may have lost more rows than were counted. */
  readonly unsure = new Set<string>();
  readonly #doubted: string[] = [];
  readonly withoutCounters: string[] = [];
  readonly notes: string[] = [];
  /** The rows that stand for lost records. */
  placeholders = 0;

  addRecords(channel: string, count: number, first?: Offset): void {
    const loss = this.channels.getOrInsert(channel, { channel, count: 0, offsets: [] });
    loss.count += count;
    if (first === undefined) return;
    const before = loss.offsets.at(-1);
    if (before?.[1] === first - 1) before[1] += count;
    else loss.offsets.push([first, first + count - 1]);
  }

  /** Call it after the channel's known losses are added. */
  doubtChannel(channel: string): void {
    const loss = this.channels.get(channel);
    if (loss) loss.atLeast = true;
    else this.#doubted.push(channel);
  }

  addRows(table: string, count: number): void {
    if (count > 0) this.tables.set(table, (this.tables.get(table) ?? 0) + count);
  }

  touches(table: string): boolean {
    return this.unsure.has(table) || this.tables.has(table);
  }

  summary(): Pick<SalvageReport, "lostRecords" | "lostRows" | "uncounted"> {
    const tables = [...this.unsure].filter((table) => !this.tables.has(table));
    const about = (noun: string, names: string[], text: string) =>
      names.length === 0 ? [] : [`${names.map((name) => `${noun} ${name}`).join(", ")}: ${text}`];
    return {
      lostRecords: [...this.channels.values()],
      lostRows: Array.from(
        this.tables,
        ([table, rows]) => ({ table, rows, atLeast: this.unsure.has(table) }),
      ),
      uncounted: [
        ...new Set(this.notes),
        ...about("channel", this.withoutCounters, "counters are lost; cannot tell the last offset"),
        ...about("table", tables, "cannot tell how many rows are lost"),
        ...about("channel", this.#doubted, "cannot tell whether records are lost"),
      ],
    };
  }
}

export const RISKS: Record<RightAtRisk, string> = {
  users: "run-time users or their last changes may be lost: a deleted user could return, " +
    "or a name could fall to another source of logins",
  amqp_permissions: "stored AMQP permissions or their last changes may be lost: " +
    "a restriction could be gone",
  token_keys: "the last change of the keys for tokens may be lost: " +
    "a withdrawn key could be valid until the keys are fetched again",
};

/** Returns a right that somebody could gain if all data is lost. No token is valid without keys. */
export function rightAgainstReset(rights: readonly RightAtRisk[]): RightAtRisk | undefined {
  return rights.find((right) => right !== "token_keys");
}

/** Returns a line for each loss, with the risks to rights first. */
export function describeLosses(report: SalvageReport, mostRanges = Infinity): string[] {
  const some = (count: number, noun: string, atLeast = false) =>
    `${atLeast ? "at least " : ""}${count} ${noun}${count === 1 ? "" : "s"}`;
  const lines = [
    ...report.rights.map((right) => RISKS[right]),
    ...report.lostRecords.map(({ channel, count, offsets, atLeast }) => {
      const ranges = offsets.slice(0, mostRanges).map((ends) => [...new Set(ends)].join("-"));
      if (offsets.length > mostRanges) ranges.push(`and more up to ${offsets.at(-1)![1]}`);
      const where = ranges.length === 0 ? "" : `, offsets ${ranges.join(", ")}`;
      return `channel ${channel}: lost ${some(count, "record", atLeast)}${where}`;
    }),
    ...report.lostRows.map(({ table, rows, atLeast }) =>
      `table ${table}: lost ${some(rows, "row", atLeast)}`
    ),
    ...report.uncounted,
  ];
  return lines.length > 0 ? lines : ["no loss was found"];
}

/**
 * Returns a line for each log that says who still needed its lost records, the most needed first.
 * Programs take the losses from `describeLosses`, so these lines avoid its "channel NAME" and "lost N".
 */
export function describeNeeds({ lostRecords }: SalvageReport, mostNames = Infinity): string[] {
  const were = (count: number) => `${count} ${count === 1 ? "was" : "were"}`;
  const list = (names: readonly string[]) =>
    names.slice(0, mostNames).join(" and ") +
    (names.length > mostNames ? ` and ${names.length - mostNames} others` : "");
  return lostRecords.flatMap(({ channel, needs }) => needs ? { channel, ...needs } : [])
    .sort((a, b) => b.needed - a.needed || b.unknown - a.unknown)
    .map(({ channel, needed, readers, unknown, doubts, passed }) => {
      const who = list(readers.map(({ name, count }) => `${name} (${count})`));
      const parts = [
        needed > 0 && `${were(needed)} still needed by ${who}`,
        needed + unknown === 0 && "none was still needed",
        passed > 0 && `${were(passed)} already delivered to or passed by every known reader`,
        unknown > 0 &&
        `for ${unknown} the salvage cannot tell who needed them, because ${list(doubts)}`,
      ];
      return `of the records missing from ${channel}, ${parts.filter(Boolean).join(", and ")}`;
    });
}
