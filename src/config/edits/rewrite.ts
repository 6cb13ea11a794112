/** Makes one change in the text of the edits file, and keeps the rest with its comments. */
import { isDeepStrictEqual } from "node:util";
import { type Document, isMap, isSeq, Pair, parseDocument, Scalar, YAMLMap, YAMLSeq } from "yaml";
import { TABLE_KEYS } from "../checks/ingest.ts";
import { type Block, routesIn, rulesIn, type Settings } from "../settings.ts";
import { yamlText } from "../yaml/text.ts";
import { ChangeRefused, type EditsChange, type SavedKeys, writtenKeys } from "./change.ts";
import { isSaved } from "./saved.ts";

const HEADING = "# The web page saves its tables and alerts here. " +
  "Keep this file with the configuration.\n";

/** The columns of a rollup lie deepest in a route. */
const DEEPEST = 4;

/**
 * @param settings the valid configuration that was loaded with `text` as its edits file
 * @throws ChangeRefused
 */
export function rewritten(text: string, settings: Settings, change: EditsChange): string {
  // Like the loader, this schema takes every value for a text.
  const document: Document = parseDocument(text || HEADING, { schema: "failsafe" });
  if (!isMap(document.contents)) document.contents = new YAMLMap();
  const root = document.contents as YAMLMap;
  if ("name" in change) {
    changeRules(under(under(root, "alerts", YAMLMap), "rules", YAMLMap), settings, change);
  } else {
    const list = under(under(root, "ingest", YAMLMap), "routes", YAMLSeq);
    const routes = new SavedRoutes(list, settings);
    if (change.change === "add-route") routes.add(change.route);
    else if (change.change === "remove-route") routes.remove(change.table, change.filter);
    else routes.setRetention(change.table, change.retention_period);
  }
  return document.toString({
    lineWidth: 0,
    flowCollectionPadding: false,
    doubleQuotedAsJSON: true,
  });
}

/** @throws ChangeRefused if the change adds to a table or rule of the main file */
export function checkNameIsFree(settings: Settings, change: EditsChange): void {
  const [noun, name, blocks] = change.change === "add-route"
    ? ["table", String(change.route.table), routesTo(settings, String(change.route.table))]
    : change.change === "add-rule"
    ? ["rule", change.name, rulesIn(settings).filter(({ name }) => name === change.name)]
    : [];
  const own = blocks?.find((block) => !isSaved(settings, block));
  if (own === undefined) return;
  throw new ChangeRefused(
    "conflict",
    `${own.place.file} has the ${noun} ${name}; change it there, or choose another name`,
  );
}

function routesTo(settings: Settings, table: string): Block[] {
  return routesIn(settings).filter((route) =>
    route.text("table")!.toLowerCase() === table.toLowerCase()
  );
}

function changeRules(
  rules: YAMLMap,
  settings: Settings,
  change: Extract<EditsChange, { name: string }>,
): void {
  const { name } = change;
  const saved = rulesIn(settings).find((rule) => rule.name === name && isSaved(settings, rule));
  if (change.change === "add-rule") {
    const rule = nodeOf(change.rule);
    if (saved === undefined) return rules.add(new Pair(nodeOf(name), rule));
    // A request is repeated if its answer was lost.
    if (isDeepStrictEqual(writtenKeys(saved), rule.toJSON())) return;
    throw new ChangeRefused("conflict", `a rule ${name} is saved already; choose another name`);
  }
  if (saved === undefined) throw new ChangeRefused("not_found", `no rule ${name} is saved`);
  if (change.change === "remove-rule") return void rules.delete(name);
  const rule = nodeOf(change.rule);
  const known = [nodeOf(change.was), rule];
  if (!known.some((each) => isDeepStrictEqual(writtenKeys(saved), each.toJSON()))) {
    throw new ChangeRefused(
      "conflict",
      `somebody has changed the rule ${name} meanwhile; open it again`,
    );
  }
  rules.set(name, rule);
}

class SavedRoutes {
  readonly #routes: YAMLMap[];

  constructor(list: YAMLSeq, private readonly settings: Settings) {
    const blocks = routesIn(settings).filter((route) => isSaved(settings, route));
    // A route can also be written as `FILTER:TABLE`.
    list.items = this.#routes = list.items.map((item, i) =>
      isMap(item) ? item : routeOf(writtenKeys(blocks[i]))
    );
  }

  /** A table that is saved already keeps its definition, and gains only the route. */
  add(keys: SavedKeys): void {
    const route = routeOf(keys);
    const others = this.#to(route.get("table"));
    if (others.length > 0) {
      for (const key of ["columns", "levels"].filter((key) => route.has(key))) {
        const wanted = route.toJSON()[key];
        if (others.some((other) => isDeepStrictEqual(other.toJSON()[key], wanted))) continue;
        throw new ChangeRefused(
          "conflict",
          `a table ${keys.table} with other columns is saved already; choose another name`,
        );
      }
      if (others.some((other) => other.get("filter") === route.get("filter"))) return;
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

function rollupsOf(route: YAMLMap): YAMLMap[] {
  const rollups = route.get("rollups");
  return isSeq<YAMLMap>(rollups) ? rollups.items : [];
}

/** Returns the collection below a key, with a line for each item. It creates a missing one. */
function under<Made extends YAMLMap | YAMLSeq>(
  map: YAMLMap,
  key: string,
  Of: new () => Made,
): Made {
  if (!(map.get(key) instanceof Of)) map.set(key, new Of());
  return Object.assign(map.get(key) as Made, { flow: false });
}

function routeOf(keys: SavedKeys): YAMLMap {
  const route = Object.assign(nodeOf(keys) as YAMLMap, { flow: false });
  for (const lines of [route.get("columns"), route.get("rollups")]) {
    if (isMap(lines) || isSeq(lines)) lines.flow = false;
  }
  return route;
}

/** Converts JSON. Numbers and simple words stay without quotes, which keys such as `above` need. */
function nodeOf(value: unknown, depth = 0): Scalar | YAMLMap | YAMLSeq {
  if (value === null || depth > DEEPEST) {
    throw new ChangeRefused("invalid", "a value is null, or is nested too deeply");
  }
  if (typeof value !== "object") {
    const text = String(value);
    const unsigned = text.replace(/^[+-](?=[\d.])/, "");
    const type = yamlText(unsigned) === unsigned ? Scalar.PLAIN : Scalar.QUOTE_DOUBLE;
    return Object.assign(new Scalar(text), { type });
  }
  const collection = Array.isArray(value) ? new YAMLSeq() : new YAMLMap();
  collection.flow = true;
  collection.items = Array.isArray(value)
    ? value.map((item) => nodeOf(item, depth + 1))
    : Object.entries(value).map(([key, item]) => new Pair(nodeOf(key), nodeOf(item, depth + 1)));
  return collection;
}
