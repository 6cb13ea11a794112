/**
 * Stores a rollup that has too many values for one PostgreSQL row of about 8,160 bytes. The
 * aggregates are kept in arrays, which PostgreSQL can move out of the row. A view with the rollup's
 * name shows the usual columns, and accepts INSERT, UPDATE and DELETE.
 */
import { createHash } from "node:crypto";
import { quoted } from "../../../config/ingest_names.ts";
import type { Rollup } from "../../../config/ingest_table.ts";
import { BUCKET, figureColumns } from "../../tables/figures.ts";
import type { Statement } from "../statement.ts";

export const ROW_BYTES = 8_160;
const FIGURES_AN_ARRAY = 128;

/**
 * Returns true if a row of the rollup may not fit in a PostgreSQL page. Each value takes nine
 * numbers of 8 bytes, and nine bits. A grouping column takes at most 32 bytes in the row itself.
 */
export function isWide({ values, by }: Rollup): boolean {
  return 56 + values.length * 73.125 + by.length * 32 > ROW_BYTES;
}

/** Returns the name of the table that holds the rows of a rollup. */
export function tableOfRollup(rollup: Rollup): string {
  if (!isWide(rollup)) return rollup.name;
  const hash = createHash("sha256").update(rollup.name).digest("hex").slice(0, 8);
  return `saguin_${rollup.name.slice(0, 40)}_${hash}`;
}

/** Returns SQL for an average. PostgreSQL raises an error if a quotient is too small to store. */
export function averageSql(sum: string, count: string): string {
  return `CASE WHEN abs(${sum}) < 1e-300 THEN 0 ELSE ${sum} / nullif(${count}, 0) END`;
}

/** Returns the array columns of a wide rollup, each with the aggregates that it holds. */
export function arraysOf({ values }: Rollup): { array: string; figures: string[] }[] {
  const figures = figureColumns(values).map(({ name }) => name);
  return Array.from({ length: Math.ceil(figures.length / FIGURES_AN_ARRAY) }, (_, i) => ({
    array: quoted(`figures ${i}`),
    figures: figures.slice(i * FIGURES_AN_ARRAY, (i + 1) * FIGURES_AN_ARRAY),
  }));
}

/** Returns the statements that create the view of a wide rollup, and the trigger that writes it. */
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
    [`CREATE VIEW ${view} AS SELECT _id, ${keys}, ${shown} FROM ${table}`],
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
