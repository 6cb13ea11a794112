import { quoted } from "../../../config/ingest/names.ts";
import type { IngestCondition } from "../../contract/ingest.ts";
import type { Scalar } from "../client/statement.ts";
import { storable } from "./cells.ts";

const BOUND_AS_ARRAY = new Set(["_id", "_received_at"]);

export class PostgresqlWhere {
  readonly #tests: string[] = [];

  /** @param values the parameter list, which all clauses of one statement share */
  constructor(readonly values: Scalar[] = []) {}

  /**
   * Adds a query parameter and returns its placeholder, such as `$3`. A fraction or a very large
   * number is cast to `numeric`, because it may not fit PostgreSQL's `bigint`. PostgreSQL infers
   * the type of all other values.
   */
  bind(value: Scalar): string {
    const odd = typeof value === "number"
      ? !Number.isSafeInteger(value)
      : typeof value === "bigint" && BigInt.asIntN(64, value) !== value;
    return `$${this.values.push(storable(value))}${odd ? "::numeric" : ""}`;
  }

  add(test: string): this {
    this.#tests.push(test);
    return this;
  }

  /** Does nothing if `value` is undefined. */
  compare(column: string, is: IngestCondition["is"], value: Scalar): this {
    return value === undefined ? this : this.add(`${quoted(column)} ${is} ${this.bind(value)}`);
  }

  conditions(conditions: readonly IngestCondition[]): this {
    for (const { column, is, value } of conditions) this.compare(column, is, value);
    return this;
  }

  among(column: string, values: readonly Scalar[]): this {
    // A parameter for each of a thousand ids takes longer than reading their rows.
    if (BOUND_AS_ARRAY.has(column) && values.every(Number.isSafeInteger)) {
      return this.add(`${quoted(column)} = ANY(${this.bind(`{${values}}`)}::bigint[])`);
    }
    const known = values.filter((value) => value !== null).map((value) => this.bind(value));
    const tests = known.length === 0 ? [] : [`${quoted(column)} IN (${known})`];
    if (values.includes(null)) tests.push(`${quoted(column)} IS NULL`);
    return this.add(`(${tests.join(" OR ") || "false"})`);
  }

  /** Adds the condition that `_topic` matches an MQTT topic filter. */
  matching(filter: string | undefined): this {
    if (filter === undefined) return this;
    const pattern = filter.replace(/[\\^$.|?*()[\]{}]/g, "\\$&").replaceAll("+", "[^/]*")
      .replace(/^#$/, ".*").replace(/\/#$/, "(/.*)?");
    if (/^[+#]/.test(filter)) this.add("NOT _topic ^@ '$'");
    return this.add(`_topic ~ ${this.bind(`^${pattern}$`)}`);
  }

  toString(): string {
    return this.#tests.join(" AND ") || "true";
  }
}
