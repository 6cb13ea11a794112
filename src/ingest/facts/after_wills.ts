/**
 * Applies Wills to one scan for last values. A Will outranks what arrived before it, and the sender's
 * next message outranks the Will. So if a series' newest row by time is not later than its sender's
 * last Will by arrival, the row that arrived last is the answer. Only such senders are read again.
 */
import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import type { Cell, IngestScan, ScannedRow } from "../../storage/ingest.ts";
import { matches } from "../../topics/filter.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";
import { inOrder } from "../queries/collectors.ts";
import type { ScanReader } from "../queries/unset_clocks.ts";
import { sparkplugSender } from "./sender.ts";
import type { KnownWill, TableWills } from "./wills.ts";

/** The most ids or senders that one scan lists. */
const LISTED = 200;

export class AfterWills {
  /** The series' newest rows by time, if a Will has arrived after them. */
  readonly #earlyIds = new Set<number>();
  readonly #series = new Map<string, { last: ScannedRow; willId: number }>();
  readonly #by: readonly string[];
  /** True if a column of the payload tells the devices of one topic apart. */
  readonly #sharesTopics: boolean;
  /** The columns without which a row is in no series. */
  readonly #needed: readonly string[];
  readonly #lastWillId: number;

  /** @param wills with their ids */
  constructor(
    private readonly wills: TableWills,
    table: IngestTable,
    private readonly scan: IngestScan,
    private readonly read: ScanReader,
  ) {
    const by = this.#by = scan.newestBy ?? [];
    const ofPayload = columnsOf(table).flatMap(({ name, source }) => "path" in source ? name : []);
    this.#sharesTopics = by.some((name) => ofPayload.includes(name));
    this.#needed = ofPayload.filter((name) => name === scan.present || by.includes(name));
    this.#lastWillId = wills.values().filter((will) => this.#applies(will))
      .reduce((last, { id }) => Math.max(last, id!), 0);
  }

  /** Takes a row of the scan that is its series' newest so far, in place of `replaced`. */
  add(row: ScannedRow, replaced: ScannedRow | undefined): void {
    if (replaced && replaced[0] <= this.#lastWillId) this.#earlyIds.delete(replaced[0]);
    if (row[0] <= this.#lastWillId) this.#earlyIds.add(row[0]);
  }

  /** Call it when the scan has ended. */
  async finish(): Promise<void> {
    const outranked = await this.#outrankedTopics();
    while (outranked.length > 0) await this.#readArrivals(outranked.splice(0, LISTED));
  }

  /** Returns the row that answers for a series, given its newest row by time. */
  answer(group: readonly Cell[], newest: ScannedRow): ScannedRow {
    const found = this.#series.size === 0 ? undefined : this.#series.get(JSON.stringify(group));
    if (found === undefined || newest[0] > found.willId) return newest;
    const [id, receivedAt, ...cells] = found.last;
    const time = cells.at(-1);
    return [id, typeof time === "number" ? time : receivedAt, ...cells.slice(0, -2)];
  }

  /** A death ends all values of its sender. Any other Will speaks only of those that it has. */
  #applies({ id, receivedAt, topic, note: { isDeath, columns } }: KnownWill): boolean {
    const { filter = topic, to = Infinity } = this.scan;
    return Boolean(id) && receivedAt < to &&
      (isDeath || matches(filter, topic) && this.#needed.every((name) => columns.includes(name)));
  }

  #willOf(topic: string): KnownWill | undefined {
    const will = this.wills.ofSender(topic);
    return will && this.#applies(will) ? will : undefined;
  }

  /** Where devices share a topic, its last Will stands for the earlier ones of the other devices. */
  #isShared({ note }: KnownWill): boolean {
    return this.#sharesTopics && !note.isDeath;
  }

  /** Returns the topics whose newest rows a Will outranks, in the order of those Wills. */
  async #outrankedTopics(): Promise<[topic: string, will: KnownWill][]> {
    const found = new Map<string, KnownWill>();
    const scan = {
      ...EVERY_ROW,
      table: this.scan.table,
      time: "_received_at",
      columns: ["_topic"],
    };
    for (const ids = [...this.#earlyIds]; ids.length > 0;) {
      const among = new Map([["_id", ids.splice(-LISTED)]]);
      for await (const rows of this.read({ ...scan, among })) {
        for (const [id, , topic] of rows) {
          const will = this.#willOf(topic as string);
          if (will !== undefined && id <= will.id!) found.set(topic as string, will);
        }
      }
    }
    return [...found].sort(([, a], [, b]) => a.receivedAt - b.receivedAt);
  }

  async #readArrivals(outranked: readonly [topic: string, will: KnownWill][]): Promise<void> {
    const { scan, scan: { among, columns, time, to = Infinity } } = this;
    const topics = new Set(outranked.flatMap(([topic, will]) => {
      const sender = will.note.isDeath ? sparkplugSender(topic) : undefined;
      return sender ? [sender.topicOf("BIRTH"), sender.topicOf("DATA"), ...sender.deaths] : topic;
    }));
    const chosen = [...topics].filter((topic) => among.get("_topic")?.includes(topic) ?? true);
    const isShared = outranked.some(([, will]) => this.#isShared(will));
    const arrivals = this.read({
      ...scan,
      among: new Map(among).set("_topic", chosen),
      time: "_received_at",
      from: isShared ? undefined : outranked[0][1].receivedAt,
      columns: [...columns, "_topic", time],
      newestBy: [...new Set(["_topic", ...this.#by])],
    });
    for await (const rows of arrivals) {
      for (const row of rows) if (Number(row.at(-1)) < to) this.#addArrival(row);
    }
  }

  #addArrival(row: ScannedRow): void {
    const will = this.#willOf(row.at(-2) as string);
    if (will === undefined || row[0] < will.id! && !this.#isShared(will)) return;
    const key = JSON.stringify(row.slice(2, 2 + this.#by.length));
    const { last = row, willId = 0 } = this.#series.get(key) ?? {};
    this.#series.set(key, {
      last: inOrder(row, last) > 0 ? row : last,
      willId: Math.max(willId, will.id!),
    });
  }
}
