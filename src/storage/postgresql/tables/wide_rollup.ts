/**
 * Stores a rollup whose columns do not fit in PostgreSQL's row size of about 8,160 bytes. The
 * aggregates are kept in arrays, which PostgreSQL can store outside the row. A view shows them as
 * ordinary columns, and accepts INSERT, UPDATE and DELETE.
 */
import { createHash } from "node:crypto";
import { quoted } from "../../../config/ingest/names.ts";
import type { Rollup } from "../../../config/ingest/table.ts";
import { BUCKET, figureColumns } from "../../tables/figures.ts";
import { ddl } from "../schema/ddl.ts";
import type { Statement } from "../client/statement.ts";

export const ROW_BYTES = 8_160;
const FIGURES_AN_ARRAY = 128;

/**
 * Returns true if a rollup has so many columns that a row may not fit in a PostgreSQL page. Each
 * aggregated column counts as 73.125 bytes: nine 8-byte numbers and nine bits. Each GROUP BY column
 * counts as 32 bytes.
 */
export function isWide({ values, by }: Rollup): boolean {
  return 56 + values.length * 73.125 + by.length * 32 > ROW_BYTES;
}

/** A wide rollup's own name belongs to its view, so its table has another. */
export function tableOfRollup(rollup: Rollup): string {
  return isWide(rollup) ? tableBehind(rollup.name) : rollup.name;
}

export function tableBehind(view: string): string {
  const hash = createHash("sha256").update(view).digest("hex").slice(0, 8);
  return `saguin_${view.slice(0, 40)}_${hash}`;
}

/**
 * A sum very close to zero gives 0, because PostgreSQL raises an error on floating-point underflow.
 */
export function averageSql(sum: string, count: string): string {
  return `CASE WHEN abs(${sum}) < 1e-300 THEN 0 ELSE ${sum} / nullif(${count}, 0) END`;
}

/** Returns the array columns of a wide rollup, each with the names of its aggregates. */
export function arraysOf({ values }: Rollup): { array: string; figures: string[] }[] {
  const figures = figureColumns(values).map(({ name }) => name);
  return Array.from({ length: Math.ceil(figures.length / FIGURES_AN_ARRAY) }, (_, i) => ({
    array: quoted(`figures ${i}`),
    figures: figures.slice(i * FIGURES_AN_ARRAY, (i + 1) * FIGURES_AN_ARRAY),
  }));
}

export function createRollupView(rollup: Rollup): Statement[] {
  const [view, table] = [rollup.name, tableOfRollup(rollup)].map(quoted);
  const arrays = arraysOf(rollup);
  const items = new Map(
    arrays.flatMap(({ array, figures }) => figures.map((name, i) => [name, `${array}[${i + 1}]`])),
  );
  const keys = [BUCKET, ...rollup.by].map(quoted);
  const shown = [
    ...figureColumns(rollup.values).map(({ name, whole }) =>
      `${items.get(name)}${whole ? "::bigint" : ""} AS ${quoted(name)}`
    ),
    ...rollup.values.map((value) => {
      const average = averageSql(items.get(`${value}_sum`)!, items.get(`${value}_count`)!);
      return `${average} AS ${quoted(`${value}_avg`)}`;
    }),
  ];
  const columns = [...keys, ...arrays.map(({ array }) => array)];
  const cells = [
    ...keys.map((key) => `NEW.${key}`),
    ...arrays.map(({ figures }) =>
      `ARRAY[${figures.map((name) => `NEW.${quoted(name)}`)}]::float8[]`
    ),
  ];
  return [
    ddl("CREATE", "VIEW", rollup.name, `AS SELECT _id, ${keys}, ${shown} FROM ${table}`),
    [`CREATE OR REPLACE FUNCTION ${table}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      IF TG_OP = 'UPDATE' THEN UPDATE ${table} SET (${columns}) = (${cells}) WHERE _id = OLD._id;
      ELSE INSERT INTO ${table} (_id, ${columns}) VALUES
        (coalesce(NEW._id, nextval(pg_get_serial_sequence('${table}', '_id'))), ${cells});
      END IF;
      RETURN NEW; END $$`],
    [`CREATE TRIGGER saguin_write INSTEAD OF INSERT OR UPDATE ON ${view}
      FOR EACH ROW EXECUTE FUNCTION ${table}()`],
  ];
}
