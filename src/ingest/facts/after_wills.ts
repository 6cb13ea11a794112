/**
 * Applies Wills to one scan for last values. A Will outranks what arrived before it, and the sender's
 * next live message outranks the Will. So if a series' newest row by time is not later than its
 * sender's last Will by arrival, the row that arrived last is the answer. Only such senders are read
 * again.
 */
import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import { type Cell, DOCUMENT, type IngestScan, type ScannedRow } from "../../storage/ingest.ts";
import { crc32c } from "../../storage/snapshot/crc32c.ts";
import { FIRST_VALID_TIME } from "../../storage/tables/times.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";
import { isHistoricalRow } from "../payloads/sparkplug_marks.ts";
import { inOrder } from "../queries/collectors.ts";
import type { ScanReader } from "../queries/unset_clocks.ts";
import { type KnownWill, notedCell, type TableWills } from "./known_wills.ts";
import { sparkplugSender } from "./sender.ts";

/** The most ids or senders that one scan lists. */
const LISTED = 1_000;

/** Each piece of a scan carries their ids. */
export const MOST_OUTDATED = 5_000;

/** Gives rows as the query shows them, which may be under their senders' topics. */
export type ShownRows = (rows: readonly ScannedRow[]) => readonly ScannedRow[];

type Outranked = readonly [topic: string, will: KnownWill];

export class AfterWills {
  /** The query's scan, without the newest outdated NDEATHs. */
  readonly scan: IngestScan;
  /** The series' newest rows by time, by their ids, if any Will has arrived after them. */
  readonly #early = new Map<number, ScannedRow>();
  readonly #series = new Map<string, { last: ScannedRow; willId: number }>();
  readonly #by: readonly string[];
  /** The columns among `#by` that tell the devices of one topic apart. */
  readonly #naming: readonly string[];
  /** The topic, and those columns among `#by` that do not follow from it. */
  readonly #ofTopics: readonly string[];
  /** The last Will of each device that is a row of its series. Deaths are not listed. */
  readonly #ofDevices = new Map<string, KnownWill>();
  #lastWillId = 0;

  /** @param wills with their ids */
  constructor(
    private readonly wills: TableWills,
    table: IngestTable,
    scan: IngestScan,
    private readonly read: ScanReader,
    private readonly shown: ShownRows,
  ) {
    const ofPayload = columnsOf(table).flatMap(({ name, source }) => "path" in source ? name : []);
    this.#by = scan.newestBy ?? [];
    this.#naming = this.#by.filter((name) => ofPayload.includes(name));
    const levels = columnsOf(table).flatMap(({ name, source }) => "level" in source ? name : []);
    this.#ofTopics = [...new Set(["_topic", ...this.#by.filter((name) => !levels.includes(name))])];
    const outdated = [...wills.all.values()].filter(({ id, note }) =>
      note.kind === "outdated" && id
    );
    const exceptIds = outdated.slice(-MOST_OUTDATED).map(({ id }) => id!);
    this.scan = outdated.length === 0 ? scan : { ...scan, exceptIds };
    if (scan.time === "_received_at") return;
    const needsValue = ofPayload.includes(scan.present!);
    for (const will of wills.all.values()) {
      const { kind } = will.note;
      if (kind === "outdated" || !this.#isInRange(will)) continue;
      // A death ends all values of its sender. Any other Will speaks only of those that it has.
      if (kind === "will" && needsValue && will.cell(scan.present!) === undefined) continue;
      const device = [will.topic, ...this.#naming.map((name) => will.cell(name))];
      if (kind === "will") this.#ofDevices.set(JSON.stringify(device), will);
      this.#lastWillId = Math.max(this.#lastWillId, will.id!);
    }
  }

  /** Takes a row of the scan that is its series' newest so far, in place of `replaced`. */
  add(row: ScannedRow, replaced: ScannedRow | undefined): void {
    if (replaced && replaced[0] <= this.#lastWillId) this.#early.delete(replaced[0]);
    if (row[0] <= this.#lastWillId) this.#early.set(row[0], row);
  }

  /** Call it when the scan has ended. */
  async finish(): Promise<void> {
    const found = new Map<string, Outranked>();
    for await (const [row, topic] of this.#earlyRows()) {
      const will = this.#willOf(row, topic);
      if (will !== undefined && row[0] <= will.id!) found.set(`${will.id} ${topic}`, [topic, will]);
    }
    const outranked = [...found.values()].sort(([, a], [, b]) => a.receivedAt - b.receivedAt);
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

  #isInRange({ id, receivedAt }: KnownWill): boolean {
    return Boolean(id) && receivedAt < (this.scan.to ?? Infinity);
  }

  #willOf(row: ScannedRow, topic: string): KnownWill | undefined {
    const last = this.wills.ofSender(topic);
    if (last?.note.kind === "death") return this.#isInRange(last) ? last : undefined;
    const cells = this.#naming.map((name) => notedCell(row[2 + this.#by.indexOf(name)]));
    return this.#ofDevices.get(JSON.stringify([topic, ...cells]));
  }

  async *#earlyRows(): AsyncIterable<[row: ScannedRow, topic: string]> {
    const place = this.#by.indexOf("_topic");
    if (place >= 0) return yield* this.#early.values().map((row) => [row, `${row[2 + place]}`]);
    for await (const [id, , topic] of this.#rowsOf([...this.#early.keys()], "_topic")) {
      yield [this.#early.get(id)!, `${topic}`];
    }
  }

  async *#rowsOf(ids: number[], column: string): AsyncIterable<ScannedRow> {
    const { table } = this.scan;
    while (ids.length > 0) {
      const among = new Map([["_id", ids.splice(-LISTED)]]);
      const scan = { ...EVERY_ROW, among, table, time: "_received_at", columns: [column] };
      for await (const rows of this.read(scan)) yield* rows;
    }
  }

  /** Yields the Wills' own rows, and the last arrivals on the other topics of their senders. */
  async *#arrivals(outranked: readonly Outranked[]): AsyncIterable<readonly ScannedRow[]> {
    const { scan, scan: { among, columns, time } } = this;
    const topics = new Set(outranked.flatMap(([topic, will]) => {
      const sender = will.note.kind === "death" ? sparkplugSender(topic) : undefined;
      return sender ? [sender.topicOf("BIRTH"), sender.topicOf("DATA")] : topic;
    }));
    const chosen = [...topics].filter((topic) => among.get("_topic")?.includes(topic) ?? true);
    const deathIds = outranked.flatMap(([, will]) => will.note.kind === "death" ? will.id! : []);
    const arrived = {
      ...scan,
      time: "_received_at",
      from: outranked[0][1].receivedAt,
      columns: [...columns, "_topic", time],
    };
    yield* this.read({
      ...arrived,
      among: new Map(among).set("_topic", chosen),
      newestBy: this.#ofTopics,
    });
    if (deathIds.length === 0) return;
    yield* this.read({
      ...arrived,
      among: new Map(among).set("_id", deathIds),
      newestBy: undefined,
    });
  }

  async #readArrivals(outranked: readonly Outranked[]): Promise<void> {
    const { to = Infinity } = this.scan;
    const afterDeaths = new Map<number, ScannedRow>();
    for await (const rows of this.#arrivals(outranked)) {
      for (const row of this.shown(rows)) {
        const will = this.#willOf(row, `${row.at(-2)}`);
        if (will === undefined || row[0] < will.id! || Number(row.at(-1)) >= to) continue;
        if (will.note.kind === "death" && row[0] > will.id!) afterDeaths.set(row[0], row);
        else this.#addArrival(row, will);
      }
    }
    const births: ScannedRow[] = [];
    for await (const [id, , doc] of this.#rowsOf([...afterDeaths.keys()], DOCUMENT)) {
      if (isHistoricalRow(`${doc}`)) continue;
      const row = afterDeaths.get(id)!;
      const isBirth = sparkplugSender(`${row.at(-2)}`)?.kind === "BIRTH";
      if (isBirth && Number(row.at(-1)) >= FIRST_VALID_TIME) births.push(row);
      else this.#addArrival(row);
    }
    if (births.length > 0) await this.#addNewBirths(births);
  }

  /** A bridge may bring a retained birth again. It then equals one from before the death. */
  async #addNewBirths(births: readonly ScannedRow[]): Promise<void> {
    const { table, time } = this.scan;
    const listed = (at: number) => [...new Set(births.map((row) => row.at(at)!))];
    const among = new Map([["_topic", listed(-2)], [time, listed(-1)]]);
    const scan = {
      ...EVERY_ROW,
      among,
      table,
      time: "_received_at",
      columns: ["_topic", DOCUMENT],
    };
    const names = new Map<number, string>();
    const firstIds = new Map<string, number>();
    for await (const rows of this.read(scan)) {
      for (const [id, , topic, doc] of rows) {
        const name = `${crc32c(new TextEncoder().encode(`${doc}`))} ${topic}`;
        names.set(id, name);
        firstIds.set(name, Math.min(id, firstIds.get(name) ?? id));
      }
    }
    for (const row of births) {
      const deathId = this.#willOf(row, `${row.at(-2)}`)?.id ?? 0;
      if ((firstIds.get(names.get(row[0])!) ?? row[0]) > deathId) this.#addArrival(row);
    }
  }

  #addArrival(row: ScannedRow, will = this.#willOf(row, `${row.at(-2)}`)): void {
    if (will === undefined) return;
    const key = JSON.stringify(row.slice(2, 2 + this.#by.length));
    const { last = row, willId = 0 } = this.#series.get(key) ?? {};
    this.#series.set(key, {
      last: inOrder(row, last) > 0 ? row : last,
      willId: Math.max(willId, will.id!),
    });
  }
}
