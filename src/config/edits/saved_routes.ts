/** Changes the list of routes in the edits file. */
import { isDeepStrictEqual } from "node:util";
import { isMap, isSeq, Pair, YAMLMap, YAMLSeq } from "yaml";
import { TABLE_KEYS } from "../checks/ingest.ts";
import { type Block, routesIn, type Settings } from "../settings.ts";
import { ChangeRefused, type SavedKeys, writtenKeys } from "./change.ts";
import { nodeOf, under } from "./nodes.ts";
import { isSaved } from "./saved.ts";

export function routesTo(settings: Settings, table: string): Block[] {
  return routesIn(settings).filter((route) =>
    route.text("table")!.toLowerCase() === table.toLowerCase()
  );
}

export class SavedRoutes {
  readonly #routes: YAMLMap[];

  constructor(list: YAMLSeq, private readonly settings: Settings) {
    const blocks = routesIn(settings).filter((route) => isSaved(settings, route));
    // A route can also be written as `FILTER:TABLE`.
    list.items = this.#routes = list.items.map((item, i) =>
      isMap(item) ? item : routeOf(writtenKeys(blocks[i]))
    );
  }

  /** A table that is saved already keeps its definition, and gains the route and further columns. */
  add(keys: SavedKeys): void {
    this.#add(routeOf(keys));
  }

  addAll(other: SavedRoutes): void {
    const known = new Set(this.#routes.map((route) => route.get("table")));
    for (const route of other.#routes) {
      if (known.has(route.get("table"))) this.#add(route);
      else this.#routes.push(route);
    }
  }

  #add(route: YAMLMap): void {
    const others = this.#to(route.get("table"));
    if (others.length > 0) {
      const same = others.find((other) => other.get("filter") === route.get("filter"));
      grow(others, route, furtherColumns(others, route, same));
      if (same !== undefined) return;
      for (const key of [...TABLE_KEYS, "rollups"]) route.delete(key);
    }
    this.#routes.push(route);
  }

  /** What the route says about its table passes to another route of that table. */
  remove(table: string, filter: string): void {
    const route = this.#to(table).find((each) => each.get("filter") === filter);
    if (route === undefined) {
      throw new ChangeRefused("not_found", `no route from ${filter} to ${table} is saved`);
    }
    this.#routes.splice(this.#routes.indexOf(route), 1);
    const [heir] = this.#to(table);
    if (heir === undefined) return this.#checkMainFileDefines(table, route);
    for (const key of TABLE_KEYS) if (route.has(key)) heir.set(key, route.get(key, true));
    for (const rollup of rollupsOf(route)) under(heir, "rollups", YAMLSeq).add(rollup);
  }

  #checkMainFileDefines(table: string, removed: YAMLMap): void {
    const left = routesTo(this.settings, table).filter((route) => !isSaved(this.settings, route));
    const lost = [...TABLE_KEYS, "rollups"].filter((key) =>
      removed.has(key) && !left.some(({ settings }) => settings.get(key)?.written)
    );
    if (left.length === 0 || lost.length === 0) return;
    throw new ChangeRefused(
      "conflict",
      `${left[0].place.file} also has a route to ${table}, which would lose its ` +
        `${lost.join(", ")}; remove that route first`,
    );
  }

  setRetention(table: string, period: string): void {
    const [first, ...others] = [...this.#routes, ...this.#routes.flatMap(rollupsOf)]
      .filter((each) => each.get("table") === table);
    if (first === undefined) throw new ChangeRefused("not_found", `no table ${table} is saved`);
    first.set("retention_period", nodeOf(period));
    for (const other of others) other.delete("retention_period");
  }

  #to(table: unknown): YAMLMap[] {
    return this.#routes.filter((route) => route.get("table") === table);
  }
}

/**
 * Returns the columns that `route` would add to a table.
 * @param same the table's route with the same filter
 * @throws ChangeRefused if the route is meant for another table, or would hide stored rows
 */
function furtherColumns(
  saved: readonly YAMLMap[],
  route: YAMLMap,
  same: YAMLMap | undefined,
): Map<string, unknown> {
  const { table, levels, columns } = route.toJSON();
  const stored = (key: string) => saved.find((each) => each.has(key))?.toJSON()[key];
  const had = new Map(Object.entries(stored("columns") ?? {}));
  const wanted = new Map(Object.entries<string | SavedKeys>(columns ?? {}));
  const further = new Map([...wanted].filter(([name]) => !had.has(name)));
  // With the same filter, a request may lack the columns that somebody has added meanwhile.
  const isForTable = same === undefined
    ? had.size > 0 && had.keys().every((name) => wanted.has(name))
    : ["payload", "each"].every((key) => same.get(key) === route.get(key));
  if (
    route.has("columns") && !isMap(route.get("columns")) || further.size > 0 && !isForTable ||
    levels !== undefined && !isDeepStrictEqual(levels, stored("levels")) ||
    [...wanted].some(([name, column]) => !isDeepStrictEqual(had.get(name) ?? column, column))
  ) {
    throw new ChangeRefused(
      "conflict",
      `a table ${table} with other columns is saved already; choose another name`,
    );
  }
  for (const [name, column] of further) {
    if ((typeof column === "string" ? column : column.type) !== "TIMESTAMP") continue;
    throw new ChangeRefused(
      "conflict",
      `a table ${table} with other columns is saved already, and the TIMESTAMP ${name} would hide ` +
        "its rows that lack that time; leave the column out",
    );
  }
  return further;
}

/** Adds the columns, and takes from the rollups of `route` what they say about these. */
function grow(saved: readonly YAMLMap[], route: YAMLMap, columns: Map<string, unknown>): void {
  const defining = saved.filter((each) => each.has("columns"));
  for (const each of defining.length > 0 ? defining : [saved[0]]) {
    for (const [name, column] of columns) {
      under(each, "columns", YAMLMap).add(new Pair(nodeOf(name), nodeOf(column)));
    }
  }
  const valuesOf = (rollup: YAMLMap): string[] => [rollup.toJSON().values].flat();
  for (const wanted of rollupsOf(route).filter(isMap)) {
    const added = valuesOf(wanted).filter((value) => columns.has(value));
    if (added.length === 0) continue;
    const rollup = saved.flatMap(rollupsOf).find((each) =>
      each.get("table") === wanted.get("table")
    );
    if (rollup === undefined) under(saved[0], "rollups", YAMLSeq).add(wanted);
    else rollup.set("values", nodeOf([...valuesOf(rollup), ...added]));
  }
}

function rollupsOf(route: YAMLMap): YAMLMap[] {
  const rollups = route.get("rollups");
  return isSeq<YAMLMap>(rollups) ? rollups.items : [];
}

function routeOf(keys: SavedKeys): YAMLMap {
  const route = Object.assign(nodeOf(keys) as YAMLMap, { flow: false });
  for (const lines of [route.get("columns"), route.get("rollups")]) {
    if (isMap(lines) || isSeq(lines)) lines.flow = false;
  }
  return route;
}
