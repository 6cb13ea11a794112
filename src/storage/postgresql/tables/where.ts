import { quoted } from "../../../config/ingest_names.ts";
import type { IngestCondition } from "../../ingest.ts";
import type { Scalar } from "../statement.ts";
import { storable } from "./cells.ts";

/** What stands after WHERE, with its parameters. */
export class PostgresqlWhere {
  readonly #tests: string[] = [];

  /** @param values shared by all the conditions of one statement */
  constructor(readonly values: Scalar[] = []) {}

  /** A parameter takes the type of its column, unless a `bigint` could not hold it. */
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

  /** Without a value there is no condition. */
  compare(column: string, is: IngestCondition["is"], value: Scalar): this {
    return value === undefined ? this : this.add(`${quoted(column)} ${is} ${this.bind(value)}`);
  }

  conditions(conditions: readonly IngestCondition[]): this {
    for (const { column, is, value } of conditions) this.compare(column, is, value);
    return this;
  }

  among(column: string, values: readonly Scalar[]): this {
    const known = values.filter((value) => value !== null).map((value) => this.bind(value));
    const tests = known.length === 0 ? [] : [`${quoted(column)} IN (${known})`];
    if (values.includes(null)) tests.push(`${quoted(column)} IS NULL`);
    return this.add(`(${tests.join(" OR ") || "false"})`);
  }

  /** `_topic` matches a topic filter. */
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
