/** Applies the ranges of `values` to the documents of a route's rows. */
import type { IngestRoute } from "../../config/configuration.ts";
import {
  type Column,
  columnsOf,
  type ColumnSource,
  type DocumentPath,
  type IngestTable,
} from "../../config/ingest/table.ts";
import type { PlausibleValues } from "../../config/resolve/plausible.ts";
import { isObject } from "../../platform/json_object.ts";
import { numberIn, RowValues } from "../../storage/tables/column_values.ts";
import {
  Descriptions,
  deviceNames,
  isSameField,
  namingFields,
  TAG_NAMES,
  type ValueEntry,
} from "../../topics/descriptions.ts";
import { INVALID, withValuesMoved } from "./invalid_values.ts";
import { sourceAt, sparedPaths } from "./valid_if.ts";

/** These order the messages of a Sparkplug node. */
const SPARKPLUG_ORDER = [["timestamp"], ["seq"], ["metrics", "bdSeq"]];

const pathsOf = (sources: readonly (ColumnSource | undefined)[]) =>
  sources.flatMap((source) => source && "path" in source ? [source.path] : []);

const fieldAt = (path: DocumentPath) => path.join(".");

const isWithin = (path: DocumentPath, outer: DocumentPath) =>
  outer.every((step, i) => step === path[i]);

interface RangedField {
  readonly id: string;
  readonly source: { readonly path: DocumentPath; readonly decimalComma: boolean };
}

export class PlausibleRanges {
  readonly #descriptions: Descriptions;

  /** @param naming where a row has the name of its device or tag, with the likeliest place first */
  private constructor(
    private readonly fields: ReadonlyMap<ValueEntry, RangedField>,
    private readonly grouped: readonly string[],
    private readonly naming: readonly DocumentPath[],
  ) {
    this.#descriptions = new Descriptions([...fields.keys()]);
  }

  /** Returns undefined if no range can apply to the route. */
  static of(
    route: IngestRoute,
    table: IngestTable,
    { entries, ofRules }: PlausibleValues,
  ): PlausibleRanges | undefined {
    const columns = columnsOf(table);
    const rules = ofRules.filter((rule) => rule.table === table.name);
    const pathsWhere = (isMeant: (column: Column) => boolean | undefined) =>
      pathsOf(columns.filter(isMeant).map(({ source }) => source));
    const grouping = [
      ...(table.rollups ?? []).flatMap(({ by }) => by).flatMap((each) =>
        pathsWhere(({ name }) => name === each)
      ),
      ...pathsOf(rules.map(({ by }) => by)),
    ];
    const spared = [
      ...sparedPaths(route, table),
      ...grouping,
      ...pathsWhere(({ name }) => table.unique?.includes(name)),
      ...pathsOf(rules.map(({ time }) => time)),
      ...route.payload === "sparkplug" ? SPARKPLUG_ORDER : [],
      [INVALID],
    ];
    const withComma = pathsWhere(({ source }) => "path" in source && source.decimalComma);
    const read = pathsWhere(() => true);
    const own = new Set(new Descriptions(entries).touching([route.filter]));
    const fields = new Map<ValueEntry, RangedField>();
    for (const entry of entries) {
      // The page takes `ENERGY_Power` for the column's `ENERGY.Power` too.
      const alike = read.filter((path) => isSameField(fieldAt(path), fieldAt(entry.path)));
      const path = alike.find((it) => isWithin(it, entry.path)) ?? alike[0] ?? entry.path;
      if (!own.has(entry) || spared.some((outer) => isWithin(path, outer))) continue;
      const decimalComma = withComma.some((other) => isWithin(path, other));
      fields.set(entry, { id: JSON.stringify(path), source: { path, decimalComma } });
    }
    if (fields.size === 0 || route.payload === "binary") return undefined;
    const others = [
      ...pathsWhere(({ name, type }) =>
        type === "TEXT" || type !== "TIMESTAMP" && table.unique?.includes(name)
      ),
      ...TAG_NAMES.map((name) => [name]),
    ];
    const grouped = grouping.map(fieldAt);
    const naming = namingFields(grouped, others.map(fieldAt))
      .map((field) => [...grouping, ...others].find((path) => fieldAt(path) === field)!);
    return new PlausibleRanges(fields, grouped, naming);
  }

  /** Returns the test for the rows of a topic, or undefined if it has no range. */
  testFor(topic: string): RangeTest | undefined {
    const entries = this.#descriptions.covering(topic);
    if (entries.length === 0) return undefined;
    return (doc, parsed) => {
      if (!isObject(parsed)) return undefined;
      const paths = this.#outside(entries, new RowValues(topic, doc, parsed));
      return paths.length === 0 ? undefined : withValuesMoved(doc, parsed, paths);
    };
  }

  /** @param entries with the most specific first */
  #outside(entries: readonly ValueEntry[], row: RowValues): DocumentPath[] {
    const judged = new Set<string>();
    const paths = [];
    for (const entry of entries) {
      const { id, source } = this.fields.get(entry)!;
      const number = judged.has(id) ? null : numberIn(row.found(source), source);
      if (number === null || !this.#isOfDevice(entry.by, source.path, row)) continue;
      judged.add(id);
      const [lowest, highest] = entry.plausible!;
      if (number < (lowest ?? number) || number > (highest ?? number)) {
        paths.push(row.pathOf(source));
      }
    }
    return paths;
  }

  /** A TEXT column beside the one of numbers has the value itself, which names nothing. */
  #isOfDevice(by: string | undefined, path: DocumentPath, row: RowValues): boolean {
    if (by === undefined) return true;
    const texts = this.naming.flatMap((each) => {
      const text = isWithin(path, each) ? null : row.text(sourceAt(each));
      return typeof text === "string" ? [[fieldAt(each), text] as const] : [];
    });
    return deviceNames(this.grouped, texts).includes(by);
  }
}

/**
 * Returns undefined if all values of a document are plausible, and otherwise the one to store.
 * @param parsed the result of `JSON.parse(doc)`
 */
export type RangeTest = (doc: string, parsed: unknown) => string | undefined;
