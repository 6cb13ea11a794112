/**
 * Callbacks that receive the results of a storage check. A finding is damage: a state that the
 * broker never writes, or one that prevents a start. A note is a problem that does not prevent a
 * start.
 */
export interface CheckReport {
  finding(sentence: string): void;
  note(sentence: string): void;
  /** Reports what is currently being checked. It is called often. */
  progress(text: string): void;
}

/** The numbers of channels, entries and sessions that were checked. */
export interface CheckedCounts {
  readonly channels: number;
  /** The total number of records, values, jobs and rows of ingest tables. */
  readonly entries: number;
  readonly sessions: number;
}

/** The maximum number of findings of one kind that are reported individually. */
const MOST_NAMED = 5;

/**
 * Reports the findings about one object, such as a channel. It lists the first few of each kind and
 * only counts the rest.
 */
export class CheckFindings {
  #counts = new Map<string, number>();

  constructor(private readonly report: CheckReport, private readonly about: string) {}

  /**
   * Reports a finding.
   * @param kind describes the problem. Findings with the same `kind` are counted together.
   */
  add(kind: string, detail: string): void {
    const count = (this.#counts.get(kind) ?? 0) + 1;
    this.#counts.set(kind, count);
    if (count <= MOST_NAMED) this.report.finding(`${this.about} ${kind}: ${detail}`);
  }

  /** Reports how many findings of each kind were not listed individually. */
  end(): void {
    for (const [kind, count] of this.#counts) {
      if (count > MOST_NAMED) {
        this.report.finding(`${this.about} ${kind}: ${count - MOST_NAMED} more like these`);
      }
    }
  }
}
