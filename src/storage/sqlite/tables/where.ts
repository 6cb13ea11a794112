import { quoted } from "../../../config/ingest/names.ts";
import type { IngestCondition } from "../../contract/ingest.ts";

/** A value to bind to a statement. A byte array is compared as the text that it encodes. */
export type SqlValue = string | number | bigint | Uint8Array | null;

export class Where {
  readonly #texts: string[] = [];
  readonly values: SqlValue[] = [];

  add(text: string, ...values: SqlValue[]): this {
    this.#texts.push(values[0] instanceof Uint8Array ? text.replace("?", "CAST(? AS TEXT)") : text);
    this.values.push(...values);
    return this;
  }

  /** Keeps what an index has after `value`. NULL comes first, whatever the column's type. */
  after(name: string, value: SqlValue): this {
    return value === null ? this.add(`${name} IS NOT NULL`) : this.add(`${name} > ?`, value);
  }

  conditions(conditions: readonly IngestCondition[]): this {
    for (const { column, is, value } of conditions) this.add(`${quoted(column)} ${is} ?`, value);
    return this;
  }

  among(column: string, values: readonly SqlValue[]): this {
    const orNull = values.includes(null) ? ` OR ${quoted(column)} IS NULL` : "";
    return this.add(`(${quoted(column)} IN (${values.map(() => "?")})${orNull})`, ...values);
  }

  get test(): string {
    return this.#texts.join(" AND ");
  }

  toString(): string {
    return this.#texts.length === 0 ? "" : `WHERE ${this.test}`;
  }
}
