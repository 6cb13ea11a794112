/** Keeps the devices of one table up to date with its rows. */
import { columnName } from "../../config/ingest/names.ts";
import { type Column, columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import { ruleColumn } from "../../config/resolve/alerts.ts";
import { routesIn, rulesIn, type Settings } from "../../config/settings.ts";
import { EVERY_ROW } from "../../ingest/maintenance/removal.ts";
import { KeyReader, queriedColumn } from "../../ingest/queries/document_keys.ts";
import { Pace } from "../../platform/async/pace.ts";
import { type Clock, toMilliseconds } from "../../platform/time/clock.ts";
import { type Cell, DOCUMENT, type IngestStore } from "../../storage/contract/ingest.ts";
import { RowValues } from "../../storage/tables/column_values.ts";
import { parsedJson } from "../../storage/tables/document.ts";
import { plainField, TAG_NAMES } from "../../topics/descriptions.ts";
import { SHORTEST_SILENCE_MS } from "../topics/measurements.ts";
import { ENOUGH_READINGS } from "../topics/state_runs.ts";
import { BackwardPass, SLICE } from "./backward_pass.ts";
import { mayBeOfDevice } from "./levels.ts";
import { type RowLayout, StoredDevice } from "./stored_device.ts";

/** A table whose `by` is new in each row must not fill memory. */
const MOST_DEVICES = 50_000;

/** So many rows have the values of a device that sends only what has changed. */
const RECENT_ROWS = 20;
/** In a larger table, more rows are read only of a device that is overdue or sends its values in parts. */
const MOST_READ_DEEPLY = 200;

const IDS_AT_ONCE = 500;

/**
 * Between two scans of the whole table, only the newest rows are read. A scan without an index can
 * take seconds, so the next one waits for a multiple of its time.
 */
const WHOLE_SCAN = { isQuickBelowMs: 50, restFactor: 50 };

/** A row can be committed after one that was received later. */
const COMMIT_SLACK_MS = 5_000;

/**
 * Returns the columns of the payload that the table's rollups, or else its rules, group by.
 * @param tags the columns that count if neither does
 */
function groupingOf(table: IngestTable, settings: Settings, tags: readonly string[]): Column[] {
  const ofRules = rulesIn(settings).filter((rule) => rule.text("table") === table.name)
    .map((rule) => rule.text("by") ?? []);
  const inPayload = (word: string): Column[] => {
    const { name, type, source } = ruleColumn(table, word) ?? {};
    if (name !== undefined && type === undefined) return [queriedColumn(name)];
    return source && "path" in source && type !== "TIMESTAMP"
      ? [{ name: name!, type: type!, source }]
      : [];
  };
  return [...(table.rollups ?? []).map(({ by }) => by), ...ofRules, ...tags]
    .map((words) => [words].flat().flatMap(inPayload)).find(({ length }) => length > 0) ?? [];
}

export function layoutOf(table: IngestTable, settings: Settings): RowLayout {
  const columns = columnsOf(table).filter(({ source }) => "path" in source)
    .sort((a, b) => Number(a.type === "TEXT") - Number(b.type === "TEXT"));
  const routes = routesIn(settings).filter((route) => route.text("table") === table.name);
  const formats = routes.flatMap((route) => route.text("payload") ?? []);
  const isSparkplug = formats.includes("sparkplug");
  const hasTags = formats.includes("senml") ||
    routes.some((route) => route.settings.get("each")?.written);
  return {
    table: table.name,
    columns: Map.groupBy(
      columns,
      ({ source }) => "path" in source ? plainField(source.path.join(".")) : "",
    ),
    time: columns.find(({ type }) => type === "TIMESTAMP"),
    by: isSparkplug ? [] : groupingOf(table, settings, hasTags ? TAG_NAMES : []),
    isDecoded: hasTags || formats.some((format) => format !== "json"),
    filters: routes.flatMap((route) => route.text("filter") ?? []),
    isSparkplug,
    waitMs: Math.max(0, ...routes.map((route) => route.number("qos0_commit_interval") ?? 0)),
  };
}

interface LastRow {
  readonly id: number;
  readonly receivedAt: number;
  readonly topic: string;
  readonly cells: readonly Cell[];
}

export class TableDevices {
  readonly devices = new Map<string, StoredDevice>();
  isScanned = false;
  overflowed = false;
  readonly #reader: Pick<IngestStore, "scan" | "query">;
  #scannedAtMs = 0;
  #pass: BackwardPass | undefined;
  #passAt = 0;

  constructor(
    private readonly store: IngestStore,
    private readonly place: number,
    readonly layout: RowLayout,
    private readonly clock: Clock,
  ) {
    const hasKeys = layout.columns.size === 0 && layout.by.length > 0;
    this.#reader = hasKeys ? new KeyReader(store, place, layout.by) : store;
  }

  /** Reads the last rows of the devices that have reported of late, and goes on with the others. */
  async scan(): Promise<void> {
    const { clock, devices } = this;
    const began = clock.monotonic();
    const nowMs = toMilliseconds(clock.wall());
    const isDue = this.#pass === undefined && began >= this.#passAt;
    const pass = this.#pass ??= isDue
      ? new BackwardPass(nowMs, this.layout.by.length > 0)
      : undefined;
    if (!isDue) {
      const from = Math.min(nowMs, this.#scannedAtMs) - COMMIT_SLACK_MS - this.layout.waitMs;
      await this.#take(await this.#lastRows({ from }), pass?.keys);
    }
    while (pass?.range && !pass.isGivenUp) {
      const sliceBegan = clock.monotonic();
      const last = await this.#lastRows(pass.range);
      pass.advance(clock.monotonic() - sliceBegan);
      for (const key of last.keys()) if (pass.keys.has(key)) last.delete(key);
      await this.#take(last, pass.keys);
      if (clock.monotonic() - began > SLICE.aimMs) break;
    }
    if (pass && (pass.range === undefined || pass.isGivenUp)) {
      for (const key of devices.keys()) if (!pass.keys.has(key)) devices.delete(key);
      const { isQuickBelowMs, restFactor } = WHOLE_SCAN;
      this.#passAt = pass.tookMs < isQuickBelowMs ? 0 : began + restFactor * pass.tookMs;
      this.overflowed ||= pass.isGivenUp;
      this.#pass = undefined;
      this.isScanned = true;
    }
    this.#split();
    this.#scannedAtMs = nowMs;
  }

  /** Reads the documents of those rows that are new, and adds their devices to `met`. */
  async #take(last: ReadonlyMap<string, LastRow>, met?: Set<string>): Promise<void> {
    const { clock, devices, layout } = this;
    for (const key of last.keys()) met?.add(key);
    const changed = [...last].filter(([key, { id }]) => devices.get(key)?.id !== id);
    const pace = new Pace(clock);
    for (let from = 0; from < changed.length; from += IDS_AT_ONCE) {
      const wanted = new Map(changed.slice(from, from + IDS_AT_ONCE).map((it) => [it[1].id, it]));
      const among = new Map([["_id", [...wanted.keys()]]]);
      const scan = { ...EVERY_ROW, table: layout.table, time: "_received_at", columns: [DOCUMENT] };
      for await (const rows of this.store.scan({ ...scan, among })) {
        for (const [id, receivedAt, doc] of rows) {
          const [key, { topic, cells }] = wanted.get(id)!;
          const isFull = !devices.has(key) && devices.size >= MOST_DEVICES;
          this.overflowed ||= isFull;
          if (isFull) continue;
          devices.getOrInsertComputed(key, () => new StoredDevice(layout, topic, cells))
            .add({ id, receivedAt, doc: `${doc}` });
          await pace.yieldIfDue();
        }
      }
    }
  }

  async #lastRows(range: BackwardPass["range"]): Promise<Map<string, LastRow>> {
    const { table, by } = this.layout;
    const columns = ["_topic", ...by.map(({ name }) => name)];
    const scan = {
      ...EVERY_ROW,
      table,
      time: "_received_at",
      ...range,
      columns,
      newestBy: columns,
    };
    const last = new Map<string, LastRow>();
    const pace = new Pace(this.clock);
    for await (const rows of this.#reader.scan(scan)) {
      for (const [id, receivedAt, topic, ...cells] of rows) {
        const key = [topic, ...cells].join("#");
        const known = last.get(key);
        const isFull = !known && last.size >= MOST_DEVICES;
        this.overflowed ||= isFull;
        const isLater = known
          ? (receivedAt - known.receivedAt || id - known.id) > 0
          : !isFull && mayBeOfDevice(`${topic}`);
        if (isLater) last.set(key, { id, receivedAt, topic: `${topic}`, cells });
      }
      await pace.yieldIfDue();
    }
    return last;
  }

  /** A topic that has only one device is that device's, even if its rows name it again. */
  #split(): void {
    const named = this.devices.values().filter(({ named }) => named);
    for (const devices of Map.groupBy(named, ({ topic }) => topic).values()) {
      for (const device of devices) device.by = devices.length > 1 ? device.named : undefined;
    }
  }

  #isOverdue({ atMs }: StoredDevice): boolean {
    return toMilliseconds(this.clock.wall()) - atMs > SHORTEST_SILENCE_MS;
  }

  /** Returns the devices of which the last row does not say enough. */
  unread(): StoredDevice[] {
    return this.devices.values().filter((device) =>
      device.readId === undefined || device.readId !== device.id && device.isPartial ||
      device.silentAfterMs === undefined && !this.layout.isSparkplug && this.#isOverdue(device)
    ).toArray();
  }

  async readRecent(device: StoredDevice): Promise<void> {
    const pace = new Pace(this.clock);
    const isFirst = device.readId === undefined;
    // It takes many rows to see whether a device repeats a state, and to find a rare value.
    let isDeep = this.#isOverdue(device) || isFirst && this.devices.size <= MOST_READ_DEEPLY;
    let { rows, isAll } = await this.#rowsOf(device, isDeep ? ENOUGH_READINGS : RECENT_ROWS);
    const skipsRows = device.skipsRows(rows);
    await device.addRecent(rows, isAll, pace);
    if (!isDeep && !isAll && (device.isPartial && skipsRows || this.#isOverdue(device))) {
      ({ rows, isAll } = await this.#rowsOf(device, ENOUGH_READINGS));
      await device.addRecent(rows, isAll, pace);
      isDeep = true;
    }
    if (!isDeep && !isAll) device.silentAfterMs = undefined;
  }

  async #rowsOf({ topic, cells, storedMs }: StoredDevice, limit: number) {
    const { by } = this.layout;
    const { rows, next } = await this.#reader.query({
      table: this.place,
      topic,
      to: storedMs + 1,
      conditions: by.flatMap(({ name }, i) =>
        cells[i] === null ? [] : { column: columnName(name), is: "=", value: cells[i] } as const
      ),
      limit,
    });
    const lacking = by.filter((_, i) => cells[i] === null);
    const lacks = (doc: string, { source }: Column) =>
      new RowValues(topic, doc, parsedJson(doc) ?? {}).found(source) === null;
    return {
      rows: rows.filter(({ doc }) => lacking.every((column) => lacks(doc, column))),
      isAll: next === undefined,
    };
  }
}
