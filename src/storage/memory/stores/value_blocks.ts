import { adjustForClockStep } from "../../../platform/time/clock.ts";
import { SUMMARY_VALUES, ValueSummary } from "../../index/value_summary.ts";
import type { StoredRecord } from "../../record.ts";

/** Topics are assigned to blocks in the order in which they were added. */
class ValueBlock {
  /** A slot is undefined if its topic was removed. */
  readonly places: (StoredRecord | undefined)[] = [];
  live = 0;
  summary = new ValueSummary();

  put(place: number, record: StoredRecord): void {
    if (this.places[place] === undefined) {
      this.live++;
      this.summary.addTopic(record.message.topic);
    }
    this.places[place] = record;
    this.#note(record);
  }

  /** Rebuilds the summary, which removes the traces of deleted and replaced messages. */
  summarize(): void {
    this.summary = new ValueSummary();
    for (const record of this.places) {
      if (record === undefined) continue;
      this.summary.addTopic(record.message.topic);
      this.#note(record);
    }
  }

  #note({ offset, message: { timestamp, payload, properties } }: StoredRecord): void {
    this.summary.addValue(
      offset,
      adjustForClockStep(timestamp),
      payload.byteLength === 0,
      properties.messageExpiry,
    );
  }
}

/**
 * Holds the latest message of each topic. The messages are grouped into blocks, so that a scan can
 * skip a whole block that has no match.
 *
 * Each topic has a fixed slot in a block, and a newer message reuses that slot. A topic that is
 * removed and set again gets a new slot at the end.
 */
export class ValueBlocks {
  readonly #places = new Map<string, number>();
  readonly #blocks = new Map<number, ValueBlock>();
  #end = 0;

  get size(): number {
    return this.#places.size;
  }

  get(topic: string): StoredRecord | undefined {
    const place = this.#places.get(topic);
    if (place === undefined) return undefined;
    return this.#blocks.get(blockOf(place))!.places[place % SUMMARY_VALUES];
  }

  set(record: StoredRecord): void {
    const { topic } = record.message;
    let place = this.#places.get(topic);
    if (place === undefined) this.#places.set(topic, place = this.#end++);
    let block = this.#blocks.get(blockOf(place));
    if (block === undefined) this.#blocks.set(blockOf(place), block = new ValueBlock());
    block.put(place % SUMMARY_VALUES, record);
  }

  delete(topic: string): void {
    const place = this.#places.get(topic);
    if (place === undefined) return;
    this.#places.delete(topic);
    const block = this.#blocks.get(blockOf(place))!;
    block.places[place % SUMMARY_VALUES] = undefined;
    if (--block.live === 0) this.#blocks.delete(blockOf(place));
  }

  blocks(may: (summary: ValueSummary) => boolean): ValueBlock[] {
    const blocks: ValueBlock[] = [];
    for (const block of this.#blocks.values()) if (may(block.summary)) blocks.push(block);
    return blocks;
  }

  /** Topics added during the iteration are skipped, so the iteration always ends. */
  *values(may: (summary: ValueSummary) => boolean = () => true): Generator<StoredRecord> {
    const end = this.#end;
    for (const [number, { summary, places }] of this.#blocks) {
      const length = Math.min(SUMMARY_VALUES, end - number * SUMMARY_VALUES);
      if (length <= 0) return;
      if (!may(summary)) continue;
      for (let at = 0; at < length; at++) if (places[at] !== undefined) yield places[at]!;
    }
  }
}

function blockOf(place: number): number {
  return Math.floor(place / SUMMARY_VALUES);
}
