/** Counts what becomes of a file's lines, and tells the user. */
import type { IngestTableConfiguration } from "../config/configuration.ts";
import { writeDuration, writeSize } from "../config/values/units.ts";
import { cited, type FileReading, type ImportRemark } from "./reading.ts";
import type { ImportedRow } from "./repeats.ts";

const MOST_BAD_LINES = 100;
const MOST_NAMES = 20;

/** The lines of one kind: how many there are, and what the first one is. */
interface LineCount {
  count: number;
  first?: string;
}

export class ImportReport {
  stored = 0;
  /** The lines that an earlier import of the file has stored. */
  earlier = 0;
  /** The warnings about rows that share their topic and time. */
  sameTimes: readonly string[] = [];
  advice: readonly string[] = [];
  #repeats = 0;
  #bad = 0;
  #expired = 0;
  #oldest = Infinity;
  #newest = -Infinity;
  readonly #withoutTopic: LineCount = { count: 0 };
  readonly #otherTopic: LineCount = { count: 0 };
  readonly #remarks = new Map<string, LineCount>();
  readonly #unusedTags = new Set<string>();
  readonly #withoutColumn = new Set<string>();

  constructor(
    private readonly table: IngestTableConfiguration,
    private readonly filters: readonly string[],
    readonly now: number,
    private readonly tell: (text: string) => void,
    readonly progress: (text: string) => void,
  ) {}

  /** True if the table has some of the file's readings, whichever run has stored them. */
  get succeeded(): boolean {
    return this.stored + this.earlier + this.#repeats > 0;
  }

  bad(line: number, why: string): void {
    if (++this.#bad <= MOST_BAD_LINES) this.tell(`line ${line} is left out: ${why}`);
  }

  withoutTopic(line: number, { tags, fields }: FileReading): void {
    this.#withoutTopic.count++;
    this.#withoutTopic.first ??= `line ${line}, which has ${
      [...tags.keys(), ...fields.keys()].slice(0, MOST_NAMES).join(", ")
    }`;
  }

  otherTopic(line: number, topic: string): void {
    this.#otherTopic.count++;
    this.#otherTopic.first ??= `${cited(topic)} in line ${line}`;
  }

  misfit(line: number, field: string, json: string): void {
    const example = `${field} ${cited(JSON.parse(json))} in line ${line}`;
    this.remark("Values that are no number, kept only in doc", example);
  }

  readonly remark: ImportRemark = (what, first) => {
    this.#remarks.getOrInsert(what, { count: 0, first }).count++;
  };

  unusedTag(tag: string): void {
    if (this.#unusedTags.size < MOST_NAMES) this.#unusedTags.add(tag);
  }

  withoutColumn(field: string): void {
    if (this.#withoutColumn.size < MOST_NAMES) this.#withoutColumn.add(field);
  }

  committed(rows: readonly ImportedRow[], repeats: number): void {
    const cutoff = this.now - (this.table.retentionPeriodMs ?? Infinity);
    this.stored += rows.length;
    this.#repeats += repeats;
    for (const { at } of rows) {
      this.#oldest = Math.min(this.#oldest, at);
      this.#newest = Math.max(this.#newest, at);
      if (at < cutoff) this.#expired++;
    }
  }

  summary(seconds: number, isDryRun = false): string[] {
    const { stored, table: { name } } = this;
    const speed = `, in ${seconds.toFixed(1)} s (${Math.round(stored / seconds)} rows a second)`;
    const span = stored === 0
      ? ""
      : `, from ${minute(this.#oldest)} to ${minute(this.#newest)}${isDryRun ? "" : speed}`;
    const named = this.#bad > MOST_BAD_LINES ? `; the first ${MOST_BAD_LINES} are named above` : "";
    const counts: [count: number, what: string, more?: string][] = [
      [this.earlier, "Lines that an earlier import of this file has stored"],
      [this.#repeats, "Lines that repeat a stored reading, by the table's unique columns"],
      [this.#bad, "Bad lines, left out", named],
      [
        this.#withoutTopic.count,
        "Lines without a topic, left out",
        `, such as ${this.#withoutTopic.first}. Build one with --topic, as in --topic 'home/{NAME}'`,
      ],
      [
        this.#otherTopic.count,
        `Lines whose topic does not match ${this.filters.join(" or ")}, left out`,
        `, such as ${this.#otherTopic.first}. To take them, add a route or --topic`,
      ],
    ];
    const tags = [...this.#unusedTags].join(", ");
    // A repeat must not claim that the stored rows were read as this run reads them.
    const remarks = stored === 0 && this.earlier > 0 ? [] : [...this.#remarks];
    const verb = isDryRun ? "Would import" : "Imported";
    const others = [...this.#withoutColumn].join(", ");
    return [
      `${verb} ${stored} ${stored === 1 ? "row" : "rows"} into ${name}${span}.`,
      ...counts.flatMap(([count, what, more = ""]) => count ? `${what}: ${count}${more}.` : []),
      ...this.sameTimes,
      ...remarks.map(([what, it]) => `${what}: ${it.count}, such as ${it.first}.`),
      ...tags ? [`Tags in neither the topic nor a column, not stored: ${tags}.`] : [],
      ...others ? [`Fields without a column, kept in doc: ${others}.`] : [],
      ...this.succeeded ? this.#kept() : [],
      ...this.advice,
      ...isDryRun
        ? ["Nothing was changed. A dry run does not look for repeats of stored rows."]
        : [],
    ];
  }

  #kept(): string[] {
    const { table, now } = this;
    const rollups = table.rollups ?? [];
    const keeps = (ms: number | undefined, what: string) =>
      ms === undefined
        ? `all ${what}`
        : `${what} for ${writeDuration(ms)}, back to ${minute(now - ms)}`;
    const expires = [table, ...rollups].some(({ retentionPeriodMs = Infinity }) =>
      this.#oldest < now - retentionPeriodMs
    );
    const lost = this.#expired === 0 ? "" : `: ${this.#expired} of the imported rows are older` +
      (rollups.length === 0 ? ", and no rollup keeps their figures" : "");
    const { yieldAboveBytes: bytes } = table;
    const size = bytes === undefined ? "" : `, or it exceeds ${writeSize(bytes)}`;
    return [
      table.yieldAfterMs === undefined
        ? `Table ${table.name} keeps ${keeps(table.retentionPeriodMs, "rows")}${lost}.`
        : `Table ${table.name} keeps rows until their room is needed${size}. ` +
          "To keep them all, write retention_period: none.",
      ...rollups.map(({ name, every, values, retentionPeriodMs }) =>
        `Rollup ${name} keeps ${
          keeps(retentionPeriodMs, `${every} figures of ${values.join(", ")}`)
        }.`
      ),
      ...expires
        ? [
          "Once the broker runs, it deletes what is older. To keep it, raise retention_period first.",
        ]
        : [],
    ];
  }
}

function minute(at: number): string {
  return `${new Date(at).toISOString().slice(0, 16)}Z`;
}
