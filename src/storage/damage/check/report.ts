/**
 * Callbacks that receive the results of a storage check.
 *
 * - `finding` reports damage: data that the broker would never write, or that stops it from
 *   starting.
 * - `survivable` reports damage that a broker gets over by itself. Without it, that is a finding.
 * - `note` reports a lesser problem, as a warning. The broker can still start.
 */
export interface CheckReport {
  /** Hears of an error that ends the check, before that becomes a finding. */
  failed?(error: unknown): void;
  finding(sentence: string): void;
  survivable?(sentence: string): void;
  note(sentence: string): void;
  /** Reports what is currently being checked. It is called often. */
  progress(text: string): void;
}

export function survivableOf(report: CheckReport): Pick<CheckReport, "finding"> {
  return {
    finding: (sentence) =>
      report.survivable ? report.survivable(sentence) : report.finding(sentence),
  };
}

/** The broker's own stores have names that begin with `$`. */
export function countChannels(names: readonly string[]): number {
  return names.filter((name) => !name.startsWith("$")).length;
}

export interface CheckedCounts {
  readonly channels: number;
  /**
   * The total number of messages in all channels, plus the rows of all SQL tables that store
   * published messages. The broker's own notes do not count.
   */
  readonly entries: number;
  readonly sessions: number;
}

const MOST_NAMED = 5;

/**
 * Reports the problems that a storage check finds in one object, such as a channel. It lists the
 * first few problems of each kind and only counts the rest.
 */
export class CheckFindings {
  #counts = new Map<string, number>();

  constructor(
    private readonly report: Pick<CheckReport, "finding">,
    private readonly about: string,
  ) {}

  add(kind: string, detail: string): void {
    const count = (this.#counts.get(kind) ?? 0) + 1;
    this.#counts.set(kind, count);
    if (count <= MOST_NAMED) this.report.finding(`${this.about} ${kind}: ${detail}`);
  }

  end(): void {
    for (const [kind, count] of this.#counts) {
      if (count > MOST_NAMED) {
        this.report.finding(`${this.about} ${kind}: ${count - MOST_NAMED} more like these`);
      }
    }
  }
}
