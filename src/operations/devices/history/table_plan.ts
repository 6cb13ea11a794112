/** Gives each wanted value a column, in a table of the page's file that has room or in a new one. */
import { SYSTEM_COLUMN } from "../../../config/checks/postgresql.ts";
import type { RollupKeys, TableKeys, TableWithRoutes } from "../../../config/edits/route_keys.ts";
import { columnName, FIXED_COLUMNS } from "../../../config/ingest/names.ts";
import { singleValueColumns } from "../../../config/ingest/single_values.ts";
import { BARE_FIELD, pathText } from "../../../topics/descriptions.ts";
import { covers } from "../../../topics/filter.ts";
import { columnsIn, firstRollup } from "../../topics/grown_table.ts";
import { periodMsOf } from "../../topics/removed_routes.ts";
import { freeName, MOST_COLUMNS } from "../../topics/suggested_columns.ts";
import { DAY_MS, ROW_DAYS } from "../../topics/suggestion.ts";
import { tableName } from "../../topics/table_name.ts";
import { isBarePath } from "../announced/formula.ts";
import { isSerial, sharedDepth } from "../levels.ts";
import type { DeviceLine } from "../line.ts";
import { columnFor, type PathColumn, type PresentTables } from "./present_tables.ts";
import type { WantedValue } from "./wishes.ts";

/** A shorter retention was meant for the topics that the table has. */
const SHORTEST_SHARED_MS = 7 * DAY_MS;

const SINGLE_VALUE = {
  number: { type: "REAL", from: BARE_FIELD },
  text: { type: "TEXT", from: BARE_FIELD },
};

/** Returns what the table of a value is called after. */
function familyOf({ topic, path, role }: WantedValue, line: DeviceLine): string {
  if (isBarePath(path)) return role === "status" ? "device_status" : "device_values";
  if (role === "status") return "availability";
  // A first level that only one device has would give each such device a table.
  const [first] = topic.split("/");
  const topics = line.devices.flatMap(({ topics }) => topics);
  const isOwn = line.id === first || isSerial(first) ||
    topics.length > 1 && sharedDepth(topics) === 1;
  return isOwn || first.length < 3 ? "device_readings" : first;
}

export class PlannedTable {
  readonly columns: PathColumn[];
  readonly added: PathColumn[] = [];
  /** The topics that need a route, each with its device. */
  readonly topics = new Map<string, DeviceLine>();
  /** How many numbers each topic adds to the rollup. */
  readonly numbers = new Map<string, number>();
  readonly isSingle: boolean;

  /** @param filters those that it has, or had before it was removed */
  constructor(
    private readonly keys: TableKeys,
    readonly filters: readonly string[],
    readonly state: "new" | "running" | "removed",
  ) {
    this.columns = columnsIn(keys);
    this.isSingle = singleValueColumns(this.columns) !== undefined;
  }

  get name(): string {
    return this.keys.table;
  }

  hasHad(topic: string): boolean {
    return this.filters.some((filter) => covers(filter, topic));
  }

  /** Returns false if the rows or figures of a further topic could be dropped or mixed up. */
  get takesTopics(): boolean {
    const { levels, unique, rollups = [] } = this.keys;
    return !levels && !unique && this.columns.every(({ type }) => type !== "TIMESTAMP") &&
      rollups.every(({ by }) => `${by}` === "_topic");
  }

  get keepsLong(): boolean {
    return (periodMsOf(this.keys) ?? Infinity) >= SHORTEST_SHARED_MS;
  }

  /** Returns true if it has the columns for these values, or room for them. */
  fits(values: readonly WantedValue[]): boolean {
    const lacking = values.filter((value) => columnFor(this.columns, value) === undefined);
    // With a column, a table that has none would no longer offer every key.
    const mayGrow = !this.isSingle && !isBarePath(values[0].path) &&
      (this.columns.length > 0 || this.state === "new");
    return lacking.length === 0 || mayGrow && this.columns.length + lacking.length <= MOST_COLUMNS;
  }

  /** Returns the value's column. */
  take(value: WantedValue, line: DeviceLine): string {
    const { topic, path, types: [type] } = value;
    if (this.state !== "running" || !this.hasHad(topic)) this.topics.set(topic, line);
    if (type === "REAL") this.numbers.set(topic, 1 + (this.numbers.get(topic) ?? 0));
    const known = columnFor(this.columns, value);
    if (known !== undefined) return known;
    const names = [
      ...FIXED_COLUMNS,
      ...Object.keys(this.keys.levels ?? {}),
      ...this.columns.map(({ name }) => name),
    ]
      .map((name) => columnName(name).toLowerCase());
    // The page would draw a line for each value of a column `id` or `n`.
    const isTaken = (name: string) =>
      [...names, "id", "n"].includes(name.toLowerCase()) || SYSTEM_COLUMN.test(name);
    const free = freeName({ path }, isTaken);
    // A number would make Tasmota's `POWER` beside its `Power` look like a second relay.
    const isNumbered = /\d$/.test(free) && !/\d$/.test(`${path.at(-1)}`);
    const typed = free.replace(/\d+$/, `_${type === "TEXT" ? "text" : "number"}`);
    const column = { name: isNumbered && !isTaken(typed) ? typed : free, type, path };
    this.columns.push(column);
    this.added.push(column);
    return column.name;
  }

  /** @param stored the names in the database */
  definition(stored: readonly string[]): TableKeys {
    const { keys, added } = this;
    const columns = added.map(({ name, type, path }) => {
      const from = pathText(path);
      return [name, from === name ? type : { type, from }];
    });
    const numbers = (this.state === "new" ? this.columns : added)
      .flatMap(({ name, type }) => type === "REAL" ? name : []);
    const rollups: readonly RollupKeys[] = (keys.rollups ?? [firstRollup(keys, [], stored)])
      .map((rollup) => ({ ...rollup, values: [...rollup.values, ...numbers] }))
      .filter(({ values }) => values.length > 0);
    return {
      ...keys,
      columns: { ...keys.columns, ...Object.fromEntries(columns) },
      ...rollups.length > 0 && { rollups },
    };
  }
}

export class TablePlan {
  readonly tables: PlannedTable[];
  readonly #places = new Map<WantedValue, { table: string; column: string }>();

  /**
   * @param own the tables that only the page's file has routes to
   * @param removed those that it had, and that are still in the database
   * @param stored the names in the database and in the configuration
   */
  constructor(
    private readonly present: PresentTables,
    own: readonly TableWithRoutes[],
    removed: readonly TableWithRoutes[],
    private readonly stored: readonly string[],
  ) {
    const planned = (tables: typeof own, state: PlannedTable["state"]) =>
      tables.filter(({ routes }) =>
        routes.every((it) => (it.payload ?? "json") === "json" && !it.each)
      )
        .map(({ shared, routes }) =>
          new PlannedTable(shared, routes.map((it) => it.filter), state)
        );
    this.tables = [...planned(own, "running"), ...planned(removed, "removed")];
  }

  placeOf(value: WantedValue) {
    return this.#places.get(value)!;
  }

  /** Returns true if a value of the line had no column. */
  add(line: DeviceLine, values: readonly WantedValue[]): boolean {
    const lacking = values.filter((value) => {
      const place = this.present.placeOf(value);
      if (place) this.#places.set(value, place);
      return !place;
    });
    const groups = Map.groupBy(lacking, (value) => `${isBarePath(value.path)} ${value.topic}`);
    for (const own of groups.values()) this.#place(line, own);
    return lacking.length > 0;
  }

  /** @param values those of one topic. They stay together if they can, since each table stores the whole message. */
  #place(line: DeviceLine, values: WantedValue[]): void {
    const [{ topic, path }] = values;
    const family = familyOf(values[0], line);
    const stem = tableName([family], []);
    const isKin = ({ name, takesTopics, keepsLong }: PlannedTable) =>
      name.startsWith(stem) && /^\d*$/.test(name.slice(stem.length)) && takesTopics && keepsLong;
    while (values.length > 0) {
      const part = values.splice(0, MOST_COLUMNS);
      const table = this.tables.find((each) =>
        (each.topics.has(topic) ||
          each.hasHad(topic) && (each.state === "running" || each.takesTopics)) &&
        each.fits(part)
      ) ?? this.tables.find((each) => isKin(each) && each.fits(part)) ??
        this.#newTable(family, isBarePath(path));
      for (const value of part) {
        this.#places.set(value, { table: table.name, column: table.take(value, line) });
      }
    }
  }

  #newTable(family: string, isSingle: boolean): PlannedTable {
    const planned = this.tables.flatMap(({ name }) => [name, `${name}_hourly`]);
    const keys = {
      table: tableName([family], [...this.stored, ...planned]),
      columns: isSingle ? SINGLE_VALUE : {},
      retention_period: `${ROW_DAYS}d`,
    };
    this.tables.push(new PlannedTable(keys, [], "new"));
    return this.tables.at(-1)!;
  }
}
