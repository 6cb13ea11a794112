/** Applies the ranges of `values` to the documents of a route's rows. */
import type { IngestRoute } from "../../config/configuration.ts";
import {
  columnsOf,
  type ColumnSource,
  type DocumentPath,
  type IngestTable,
} from "../../config/ingest/table.ts";
import type { PlausibleValues } from "../../config/resolve/plausible.ts";
import { isObject } from "../../platform/json_object.ts";
import { numberIn, RowValues } from "../../storage/tables/column_values.ts";
import { Descriptions, isSameField, type ValueEntry } from "../../topics/descriptions.ts";
import { INVALID, withValuesMoved } from "./invalid_values.ts";
import { sourceAt, sparedPaths } from "./valid_if.ts";

/** Where Kepware, SenML and `each` name a tag, whether or not a column reads it. */
const TAG_NAMES = [["id"], ["n"], ["_key"]].map(sourceAt);

/** These order the messages of a Sparkplug node. */
const SPARKPLUG_ORDER = [["timestamp"], ["seq"], ["metrics", "bdSeq"]];

const pathsOf = (sources: readonly (ColumnSource | undefined)[]) =>
  sources.flatMap((source) => source && "path" in source ? [source.path] : []);

const isWithin = (path: DocumentPath, outer: DocumentPath) =>
  outer.every((step, i) => step === path[i]);

interface RangedField {
  readonly id: string;
  readonly source: { readonly path: DocumentPath; readonly decimalComma: boolean };
}

export class PlausibleRanges {
  readonly #descriptions: Descriptions;

  /** @param naming where a row may have the name of its device or tag */
  private constructor(
    private readonly fields: ReadonlyMap<ValueEntry, RangedField>,
    private readonly naming: readonly ColumnSource[],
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
    const keys = [...table.unique ?? [], ...(table.rollups ?? []).flatMap(({ by }) => by)];
    const grouping = [
      ...columns.filter(({ name }) => keys.includes(name)).map(({ source }) => source),
      ...rules.flatMap(({ by }) => by ?? []),
    ];
    const spared = [
      ...sparedPaths(route, table),
      ...pathsOf([...grouping, ...rules.map(({ time }) => time)]),
      ...route.payload === "sparkplug" ? SPARKPLUG_ORDER : [],
      [INVALID],
    ];
    const withComma = pathsOf(
      columns.map(({ source }) => source).filter((it) => "path" in it && it.decimalComma),
    );
    const read = pathsOf(columns.map(({ source }) => source));
    const own = new Set(new Descriptions(entries).touching([route.filter]));
    const fields = new Map<ValueEntry, RangedField>();
    for (const entry of entries) {
      // The page takes `ENERGY_Power` for the column's `ENERGY.Power` too.
      const alike = read.filter((path) => isSameField(path.join("."), entry.path.join(".")));
      const path = alike.find((it) => isWithin(it, entry.path)) ?? alike[0] ?? entry.path;
      if (!own.has(entry) || spared.some((outer) => isWithin(path, outer))) continue;
      const decimalComma = withComma.some((other) => isWithin(path, other));
      fields.set(entry, { id: JSON.stringify(path), source: { path, decimalComma } });
    }
    if (fields.size === 0 || route.payload === "binary") return undefined;
    const texts = columns.filter(({ type }) => type === "TEXT").map(({ source }) => source);
    return new PlausibleRanges(fields, [...grouping, ...texts, ...TAG_NAMES]);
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
    return by === undefined ||
      this.naming.some((source) =>
        row.text(source) === by && !("path" in source && isWithin(path, source.path))
      );
  }
}

/**
 * Returns undefined if all values of a document are plausible, and otherwise the one to store.
 * @param parsed the result of `JSON.parse(doc)`
 */
export type RangeTest = (doc: string, parsed: unknown) => string | undefined;
