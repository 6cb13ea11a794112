/** Applies a route's `valid_if` to the documents of its rows. */
import type { IngestRoute } from "../../config/configuration.ts";
import { columnsOf, type DocumentPath, type IngestTable } from "../../config/ingest/table.ts";
import { numberOf, RowValues, valueAt } from "../../storage/tables/column_values.ts";
import { Spellings } from "../../storage/tables/spellings.ts";
import { INVALID } from "./invalid_values.ts";

/** Where a format has its time, whether or not a column reads it. */
const OWN_TIMES: Partial<Record<string, DocumentPath>> = { senml: ["t"], influx: ["timestamp"] };

export const sourceAt = (path: DocumentPath) => ({ path, decimalComma: false });

/** Returns where a row has the values that place it and tell it from a duplicate, and the tested ones. */
export function sparedPaths(
  { validIf = [], payload }: IngestRoute,
  table: IngestTable,
): DocumentPath[] {
  const keys = [...table.unique ?? [], ...(table.rollups ?? []).map(({ time }) => time)];
  const ownTime = payload && OWN_TIMES[payload];
  return [
    ...columnsOf(table).flatMap(({ name, type, source }) =>
      "path" in source && (type === "TIMESTAMP" || keys.includes(name)) ? [source.path] : []
    ),
    ...ownTime ? [ownTime] : [],
    ...validIf.map(({ path }) => path),
  ];
}

export class ValidityTest {
  readonly #tests: readonly (readonly [path: DocumentPath, wanted: unknown])[];
  readonly #spared: readonly DocumentPath[];

  constructor(route: IngestRoute, table: IngestTable) {
    this.#tests = (route.validIf ?? []).map(({ path, value }) => [path, meaningOf(value)]);
    this.#spared = sparedPaths(route, table);
  }

  /**
   * Returns undefined if the document is valid. Otherwise returns the one to store, which has only
   * the spared values at their places, and the whole of `doc` below `_invalid`.
   */
  invalidated(doc: string, parsed: unknown = JSON.parse(doc)): string | undefined {
    const row = new RowValues("", doc, parsed);
    const isValid = this.#tests.every(([path, wanted]) => {
      const found = row.found(sourceAt(path));
      return found === null || meaningOf(found) === wanted;
    });
    if (isValid) return undefined;
    const paths = this.#spared.map((path) => row.pathOf(sourceAt(path)))
      .filter((path) => path[0] !== INVALID && valueAt(parsed, path) !== null);
    const spared = paths.length === 0
      ? ""
      : `${textOf(paths, 0, new Spellings(doc)).slice(1, -1)},`;
    return `{${spared}"${INVALID}":${doc}}`;
  }
}

/** Gateways write a flag or a code in several ways, so `true`, `"true"`, `1` and `"1"` are equal. */
function meaningOf(value: unknown): unknown {
  if (typeof value === "string" && /^(true|false)$/i.test(value)) return Number(/^t/i.test(value));
  return numberOf(value) ?? value;
}

/**
 * Writes a container with only the values at `paths`, which agree in their first `depth` steps. An
 * array gets null for its other items, so that the spared ones keep their positions.
 */
function textOf(paths: readonly DocumentPath[], depth: number, spellings: Spellings): string {
  const whole = paths.find((path) => path.length === depth);
  if (whole !== undefined) return spellings.at(whole)!;
  const bySteps = Map.groupBy(paths, (path) => path[depth]);
  const inner = (step: string | number) =>
    bySteps.has(step) ? textOf(bySteps.get(step)!, depth + 1, spellings) : "null";
  const steps = [...bySteps.keys()];
  if (typeof steps[0] === "string") {
    return `{${steps.map((key) => `${JSON.stringify(key)}:${inner(key)}`)}}`;
  }
  return `[${Array.from({ length: Math.max(...steps as number[]) + 1 }, (_, i) => inner(i))}]`;
}
