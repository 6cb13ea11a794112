/**
 * Remembers when the rows with a time before 1975 were received, so that a query finds some of them
 * by the index on the time of receipt. The table stays the proof: a span only says where to look.
 */
import { crc32 } from "node:zlib";
import { FIRST_VALID_TIME } from "../../storage/tables/times.ts";

/** With more, the two spans that lie closest become one. */
const SPANS_OF_A_TOPIC = 16;

/** With more, the topic whose last undated row is oldest is forgotten. */
const SPANS_OF_A_COLUMN = 1_000;

/** Times of receipt. The row that was received at `last` stands for all of the span. */
type ReceiptSpan = readonly [first: number, last: number];

/** A topic is known by its checksum, so that nothing names a device after its deletion. */
export type StoredSpan = readonly [column: string, topic: number, ...span: ReceiptSpan];

export class UndatedSpans {
  changed = () => {};
  readonly #columns = new Map<string, ColumnSpans>();

  has(column: string): boolean {
    return this.#columns.has(column);
  }

  /** Makes `has` true for a column, also before its first undated row. */
  watch(column: string): ColumnSpans {
    if (!this.has(column)) this.#columns.set(column, new ColumnSpans());
    return this.#columns.get(column)!;
  }

  /** Notes that a row is undated in `column`, or may be. */
  arrived(column: string, topic: string, receivedAt: number): void {
    this.watch(column).add(crc32(topic), [receivedAt, receivedAt]);
    this.changed();
  }

  /** Returns the times of receipt of the rows that stand for those which a range may lack. */
  witnesses(column: string, from: number, to: number): number[] {
    const spans = [column, "_received_at"].flatMap((name) => this.#columns.get(name)?.all() ?? []);
    const relevant = spans.filter(([, first, last]) =>
      last < FIRST_VALID_TIME || first < to && last >= from
    );
    return [...new Set(relevant.map(([, , last]) => last))];
  }

  get stored(): StoredSpan[] {
    return [...this.#columns].flatMap(([column, spans]) =>
      spans.all().map((span): StoredSpan => [column, ...span])
    );
  }

  /** Takes the spans of an earlier run, which are older than those that have arrived. */
  restore(stored: readonly StoredSpan[]): void {
    const all = [...stored, ...this.stored];
    for (const column of this.#columns.keys()) this.#columns.set(column, new ColumnSpans());
    for (const [column, topic, ...span] of all) this.watch(column).add(topic, span);
  }
}

class ColumnSpans {
  /** Both the topics and their spans are in order of arrival. */
  readonly #topics = new Map<number, ReceiptSpan[]>();
  #count = 0;

  all(): (readonly [topic: number, ...span: ReceiptSpan])[] {
    return [...this.#topics].flatMap(([topic, spans]) =>
      spans.map((span) => [topic, ...span] as const)
    );
  }

  add(topic: number, [first, last]: ReceiptSpan): void {
    const known = this.#topics.get(topic) ?? [];
    const same = known.find((span) => span[1] === last);
    const spans = known.filter((span) => span !== same);
    if (spans.length === SPANS_OF_A_TOPIC) joinClosest(spans);
    spans.push([Math.min(first, same?.[0] ?? first), last]);
    this.#topics.delete(topic);
    this.#topics.set(topic, spans);
    this.#count += spans.length - known.length;
    while (this.#count > SPANS_OF_A_COLUMN) this.#shrink();
  }

  /** All topics keep a span for as long as another has several. */
  #shrink(): void {
    const several = this.#count > this.#topics.size &&
      this.#topics.values().find((spans) => spans.length > 1);
    if (several) joinClosest(several);
    else this.#topics.delete(this.#topics.keys().next().value!);
    this.#count--;
  }
}

function joinClosest(spans: ReceiptSpan[]): void {
  const gaps = spans.slice(1).map(([first], i) => Math.abs(first - spans[i][1]));
  const at = gaps.indexOf(Math.min(...gaps));
  spans.splice(at, 2, [Math.min(spans[at][0], spans[at + 1][0]), spans[at + 1][1]]);
}
