/**
 * Declares counters in a table. One row gives the field that the code increments, its copy in the stats,
 * its metric, and its share of a plot on the page. The tables are in `broker/counters.ts` and
 * `amqp/counters.ts`.
 */

type LabelValue = string | number;

/** Counts by the value of one label. Only the broker chooses the values, so their number is limited. */
export class LabelledCounter<Label extends LabelValue> {
  readonly #counts = new Map<Label, number>();

  add(label: Label, by = 1): void {
    this.#counts.set(label, (this.#counts.get(label) ?? 0) + by);
  }

  get(label: Label): number {
    return this.#counts.get(label) ?? 0;
  }

  entries(): IterableIterator<[Label, number]> {
    return this.#counts.entries();
  }
}

/** The plots of the page that show the rate of a sum of counters. */
export type Plot = "publishes" | "deliveries" | "bytes_in" | "bytes_out" | "dropped";

interface CounterRow {
  /** The name in `/metrics`, which is permanent. A row without one has no metric of its own. */
  readonly metric?: string;
  /** The description of the counter, which is also the help text of its metric. */
  readonly help: string;
  /** The Prometheus type. The default is "counter"; a value that can fall is a "gauge". */
  readonly type?: "counter" | "gauge";
  /** The metric that this one follows in a scrape. By default it follows the row above. */
  readonly after?: string;
  /** The plot of the page that includes this counter. */
  readonly plot?: Plot;
}

export interface LabelledRow<Label extends LabelValue> extends CounterRow {
  /** The name of the label. */
  readonly label: string;
  /** Label values that have a series from the start. Without them a series appears at its first count. */
  readonly values?: readonly Label[];
  /** Returns the text of a label value in a scrape. The default is `String`. */
  text?(value: Label): string;
}

/** The rows of one protocol, by the name of their field. */
export type CounterTable = Readonly<Record<string, CounterRow | LabelledRow<LabelValue>>>;

/** Declares a number, which the code increments with `counters.name++`. */
export function counter(row: CounterRow): CounterRow {
  return row;
}

/** Declares a counter with one label, which the code increments with `counters.name.add(value)`. */
export function labelled<const Label extends LabelValue>(row: LabelledRow<Label>) {
  return row;
}

/** The union of the label values that a row accepts. */
export type LabelOf<Row> = Row extends LabelledRow<infer Label> ? Label : never;

type CounterFields<Table> = {
  -readonly [Name in keyof Table]: Table[Name] extends { readonly label: string }
    ? LabelledCounter<LabelOf<Table[Name]>>
    : number;
};

/** The values of a table's counters at one moment. */
export type CopyOf<Table> = {
  readonly [Name in keyof Table]: Table[Name] extends { readonly label: string }
    ? ReadonlyMap<LabelOf<Table[Name]>, number>
    : number;
};

/** A copy of the counters of any table, for code that reads them row by row. */
export type CounterValues = Readonly<Record<string, number | ReadonlyMap<LabelValue, number>>>;

/** Returns a base class that has one field for each row of `table`, and a method to copy them. */
export function countersOf<Table extends CounterTable>(table: Table) {
  class TableCounters {
    constructor() {
      for (const [name, row] of Object.entries(table)) {
        const value = "label" in row ? new LabelledCounter() : 0;
        // After a dozen assignments to computed names, V8 would turn the object into a hash table, which
        // makes every increment slower. It does not do so for defined properties.
        Object.defineProperty(this, name, { value, writable: true, enumerable: true });
      }
    }

    copy(this: Record<string, number | LabelledCounter<LabelValue>>) {
      return Object.fromEntries(
        Object.keys(table).map((name) => {
          const value = this[name];
          return [name, typeof value === "number" ? value : new Map(value.entries())];
        }),
      );
    }
  }
  return TableCounters as unknown as new () => CounterFields<Table> & { copy(): CopyOf<Table> };
}

/** Returns the value of a counter, summed over its label if it has one. */
export function totalOf(value: CounterValues[string]): number {
  return typeof value === "number" ? value : value.values().reduce((sum, each) => sum + each, 0);
}

/** Returns the sum of the counters of `table` that belong to `plot`. */
export function plotTotal(plot: Plot, table: CounterTable, values: CounterValues): number {
  return Object.entries(table)
    .reduce((sum, [name, row]) => row.plot === plot ? sum + totalOf(values[name]) : sum, 0);
}
