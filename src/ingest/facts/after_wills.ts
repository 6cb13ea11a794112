/**
 * Applies Wills to one scan for last values. A Will outranks what arrived before it, and the sender's
 * next live message outranks the Will. So if a series' newest row by time is not later than its
 * sender's last Will by arrival, the row that arrived last is the answer. Only such senders are read
 * again, and of a quiet one only the Will.
 */
import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import {
  type Cell,
  DOCUMENT,
  type IngestScan,
  type ScannedRow,
} from "../../storage/contract/ingest.ts";
import { crc32c } from "../../storage/hashes/crc32c.ts";
import { FIRST_VALID_TIME } from "../../storage/tables/times.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";
import { isBacklogRow } from "../payloads/sparkplug_marks.ts";
import { type EarlyRowWatcher, inOrder } from "../queries/collectors.ts";
import { Groups } from "../queries/tally.ts";
import type { ScanReader } from "../queries/unset_clocks.ts";
import { type KnownWill, notedCell, type TableWills } from "./known_wills.ts";
import { sparkplugSender } from "./sender.ts";
import { mayBeChosen, mayPrecedeWill } from "./will_levels.ts";

/** The most ids or senders that one scan lists. */
const LISTED = 1_000;

/** Reading a row's topic takes about as long as going through this many Wills in memory. */
const WILLS_A_READ = 8;

/** Each piece of a scan carries their ids. */
export const MOST_OUTDATED = 5_000;

/** Gives rows as the query shows them, which may be under their senders' topics. */
export type ShownRows = (rows: readonly ScannedRow[]) => readonly ScannedRow[];

type Outranked = readonly [topic: string, will: KnownWill];

/** Returns the Wills that can change the answer of a scan for last values. */
export function willsBearingOn(
  { all }: TableWills,
  table: IngestTable,
  scan: IngestScan,
): KnownWill[] {
  if (all.size === 0) return [];
  const isRead = readsWill(table, scan);
  const isChosen = mayBeChosen(table, scan);
  const bearing = [];
  for (const will of all.values()) {
    const { kind } = will.note;
    // A death ends all values of its sender. Any other Will speaks only of those that it has.
    const outranks = isRead(will) || kind === "death" && !will.isQuiet;
    const bears = kind === "outdated" || outranks && scan.time !== "_received_at";
    if (bears && isChosen(will)) bearing.push(will);
  }
  return bearing;
}

/** Returns a test that is false for a Will that lacks the value which the scan asks for. */
function readsWill(table: IngestTable, { present }: IngestScan): (will: KnownWill) => boolean {
  const needsValue = columnsOf(table).some(({ name, source }) =>
    name === present && "path" in source
  );
  return (will) => !needsValue || will.cell(present!) !== undefined;
}

export class AfterWills implements EarlyRowWatcher {
  /** The query's scan, without the newest outdated NDEATHs. */
  readonly scan: IngestScan;
  /** The id of the last Will. */
  readonly lastEarlyId: number;
  readonly #watched: (readonly [newest: readonly ScannedRow[], scan: number])[] = [];
  readonly #series = new Groups<{ last?: ScannedRow; willId: number }>(() => ({ willId: 0 }));
  readonly #by: readonly string[];
  /** The columns among `#by` that tell the devices of one topic apart. */
  readonly #naming: readonly string[];
  /** The topic, and those columns among `#by` that do not follow from it. */
  readonly #ofTopics: readonly string[];
  /** The Wills that may outrank a row of the scan. */
  readonly #outranking: readonly KnownWill[];
  /** The last Will of each device that is a row of its series. Deaths are not listed. */
  readonly #ofDevices = new Map<string, KnownWill>();
  readonly #isRead: (will: KnownWill) => boolean;

  /**
   * @param bearing what `willsBearingOn` has returned, with their ids
   * @param shown undefined if rows are shown under their own topics
   */
  constructor(
    private readonly wills: TableWills,
    bearing: readonly KnownWill[],
    private readonly table: IngestTable,
    scan: IngestScan,
    private readonly read: ScanReader,
    private readonly shown: ShownRows | undefined,
  ) {
    const ofPayload = columnsOf(table).flatMap(({ name, source }) => "path" in source ? name : []);
    this.#by = scan.newestBy ?? [];
    this.#naming = this.#by.filter((name) => ofPayload.includes(name));
    const levels = columnsOf(table).flatMap(({ name, source }) => "level" in source ? name : []);
    this.#ofTopics = [...new Set(["_topic", ...this.#by.filter((name) => !levels.includes(name))])];
    this.#isRead = readsWill(table, scan);
    const outdated = bearing.filter(({ id, note }) => note.kind === "outdated" && id);
    const exceptIds = outdated.slice(-MOST_OUTDATED).map(({ id }) => id!);
    this.scan = outdated.length === 0 ? scan : { ...scan, exceptIds };
    this.#outranking = bearing.filter((will) =>
      will.note.kind !== "outdated" && this.#isInRange(will)
    );
    this.lastEarlyId = this.#outranking.reduce((last, { id }) => Math.max(last, id!), 0);
  }

  watch(newest: readonly ScannedRow[], scan: number): void {
    this.#watched.push([newest, scan]);
  }

  /** Call it when the scan has ended. */
  async finish(): Promise<void> {
    const early = await this.#earlyRows();
    if (early.length === 0) return;
    let topics: Set<string> | undefined;
    for (const will of this.#outranking) {
      if (will.note.kind !== "will") continue;
      topics ??= new Set(early.map(([, topic]) => topic));
      if (!topics.has(will.topic)) continue;
      const device = [will.topic, ...this.#naming.map((name) => will.cell(name))];
      this.#ofDevices.set(JSON.stringify(device), will);
    }
    const found = new Map<string | KnownWill, Outranked>();
    for (const [row, topic] of early) {
      const will = this.#willOf(row, topic);
      if (will === undefined || row[0] > will.id!) continue;
      if (!will.isQuiet) found.set(`${will.id} ${topic}`, [topic, will]);
      // A node's later death may be no row of the series, and then the device's own still answers.
      for (const each of [will, this.wills.ownDeath(topic)]) {
        if (!each?.isQuiet || !this.#isInRange(each) || row[0] >= each.id!) continue;
        if (this.#isRead(each) && this.#mayAnswer(each, topic)) found.set(each, [topic, each]);
      }
    }
    const outranked = [...found.values()].sort(([, a], [, b]) => a.id! - b.id!);
    while (outranked.length > 0) await this.#readArrivals(outranked.splice(0, LISTED));
  }

  /** Returns the row that answers for a series, given its newest row by time. */
  answer(group: readonly Cell[], newest: ScannedRow): ScannedRow {
    const last = this.lastArrival(group, newest);
    if (last === undefined) return newest;
    const time = last.at(-1);
    return [last[0], typeof time === "number" ? time : last[1], ...last.slice(2, -2)];
  }

  /** Returns the row that answers by its arrival, if one does. Its time is that of its receipt. */
  lastArrival(group: readonly Cell[], newest: ScannedRow): ScannedRow | undefined {
    const found = this.#series.find(group);
    return found === undefined || newest[0] > found.willId ? undefined : found.last;
  }

  #isInRange(will: KnownWill): boolean {
    const { to } = this.scan;
    return Boolean(will.id) && (to === undefined || will.receivedAt < to);
  }

  /** Returns false if a Will's own row cannot be in the series of a row of this topic. */
  #mayAnswer(will: KnownWill, topic: string): boolean {
    return this.shown !== undefined || !this.#by.includes("_topic") || will.topic === topic;
  }

  #willOf(row: ScannedRow, topic: string): KnownWill | undefined {
    const last = this.wills.ofSender(topic);
    if (last?.note.kind === "death") return this.#isInRange(last) ? last : undefined;
    const cells = this.#naming.map((name) => notedCell(row[2 + this.#by.indexOf(name)]));
    return this.#ofDevices.get(JSON.stringify([topic, ...cells]));
  }

  /** Returns the series' newest rows by time that may have arrived before their senders' Wills. */
  async #earlyRows(): Promise<(readonly [row: ScannedRow, topic: string])[]> {
    let rows = this.#watched.map(([newest, scan]) => newest[scan]).filter(([id]) =>
      id <= this.lastEarlyId
    );
    const place = this.#by.indexOf("_topic");
    if (place >= 0) return rows.map((row) => [row, `${row[2 + place]}`]);
    const topics = new Map<number, string>();
    if (rows.length * WILLS_A_READ > this.#outranking.length) {
      rows = rows.filter(mayPrecedeWill(this.#outranking, this.table, this.#by));
      for (const { id, topic } of rows.length > 0 ? this.#outranking : []) topics.set(id!, topic);
    }
    const unknown = rows.flatMap(([id]) => topics.has(id) ? [] : id);
    for await (const rows of this.#rowsOf(unknown, "_topic")) {
      for (const [id, , topic] of rows) topics.set(id, `${topic}`);
    }
    return rows.filter(([id]) => topics.has(id)).map((row) => [row, topics.get(row[0])!]);
  }

  async *#rowsOf(ids: number[], column: string): AsyncIterable<readonly ScannedRow[]> {
    const { table } = this.scan;
    while (ids.length > 0) {
      const among = new Map([["_id", ids.splice(-LISTED)]]);
      const scan = { ...EVERY_ROW, among, table, time: "_received_at", columns: [column] };
      yield* this.read(scan);
    }
  }

  /** Yields the Wills' own rows, and the last arrivals on the other topics of their senders. */
  async *#arrivals(outranked: readonly Outranked[]): AsyncIterable<readonly ScannedRow[]> {
    const { scan, scan: { among, columns, time } } = this;
    const topics = new Set(outranked.flatMap(([topic, will]) => {
      if (will.isQuiet) return [];
      const sender = will.note.kind === "death" ? sparkplugSender(topic) : undefined;
      return sender ? [sender.topicOf("BIRTH"), sender.topicOf("DATA")] : topic;
    }));
    const chosen = [...topics].filter((topic) => among.get("_topic")?.includes(topic) ?? true);
    const ids = outranked.flatMap(([, will]) =>
      (will.isQuiet || will.note.kind === "death") && this.#isRead(will) ? will.id! : []
    );
    const arrived = {
      ...scan,
      time: "_received_at",
      from: Math.min(...outranked.map(([, will]) => will.receivedAt)),
      columns: [...columns, "_topic", time],
    };
    const listed = (column: string, values: readonly Cell[], newestBy?: readonly string[]) =>
      this.read({ ...arrived, among: new Map(among).set(column, values), newestBy });
    if (chosen.length > 0) yield* listed("_topic", chosen, this.#ofTopics);
    if (ids.length > 0) yield* listed("_id", ids);
  }

  async #readArrivals(outranked: readonly Outranked[]): Promise<void> {
    const { to = Infinity } = this.scan;
    const afterDeaths = new Map<number, ScannedRow>();
    const byId = new Map(outranked.map(([, will]) => [will.id, will]));
    for await (const rows of this.#arrivals(outranked)) {
      for (const row of this.shown?.(rows) ?? rows) {
        const will = byId.get(row[0]) ?? this.#willOf(row, `${row.at(-2)}`);
        if (will === undefined || row[0] < will.id! || Number(row.at(-1)) >= to) continue;
        if (will.note.kind === "death" && row[0] > will.id!) afterDeaths.set(row[0], row);
        else this.#addArrival(row, will);
      }
    }
    const births: ScannedRow[] = [];
    for await (const rows of this.#rowsOf([...afterDeaths.keys()], DOCUMENT)) {
      for (const [id, , doc] of rows) if (isBacklogRow(`${doc}`)) afterDeaths.delete(id);
    }
    for (const row of afterDeaths.values()) {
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
    const series = this.#series.of(row.slice(2, 2 + this.#by.length));
    if (series.last === undefined || inOrder(row, series.last) > 0) series.last = row;
    series.willId = Math.max(series.willId, will.id!);
  }
}
