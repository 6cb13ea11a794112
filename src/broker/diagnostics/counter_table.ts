/**
 * Helpers for declaring statistics counters in a table. Each row declares one counter: its field in
 * the code, its Prometheus metric and its dashboard plot. The tables are in `counters.ts` in this
 * folder and in `amqp/counters.ts`.
 */

type LabelValue = string | number;

/**
 * A counter that keeps a separate count for each value of one Prometheus label. Clients cannot
 * choose the label values, so the number of counts is limited.
 */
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

/**
 * The names of the plots on the dashboard. Several counters can belong to one plot, which shows how
 * fast their sum grows.
 */
export type Plot = "publishes" | "deliveries" | "bytes_in" | "bytes_out" | "dropped";

interface CounterRow {
  /**
   * The name under which the counter is exported in the Prometheus `/metrics` output. The name must
   * never change. If this field is omitted, the counter has no metric of its own.
   */
  readonly metric?: string;
  /** The description of the counter, which is also the help text of its metric. */
  readonly help: string;
  /** The Prometheus type. The default is "counter"; a value that can fall is a "gauge". */
  readonly type?: "counter" | "gauge";
  /**
   * The name of the metric after which this counter is listed in `/metrics`. By default, counters
   * are listed in the order of their declaration.
   */
  readonly after?: string;
  /** The dashboard plot that includes this counter. */
  readonly plot?: Plot;
}

export interface LabelledRow<Label extends LabelValue> extends CounterRow {
  /** The name of the counter's Prometheus label. */
  readonly label: string;
  /**
   * The label values that `/metrics` lists from startup, with a count of 0. Any other value is
   * listed only after it has been counted once.
   */
  readonly values?: readonly Label[];
  /** Formats a label value for the `/metrics` output. By default, `String(value)` is used. */
  text?(value: Label): string;
}

/** The declarations of one protocol's counters, by counter name. */
export type CounterTable = Readonly<Record<string, CounterRow | LabelledRow<LabelValue>>>;

/** Declares a counter without labels, which the code increments with `counters.name++`. */
export function counter(row: CounterRow): CounterRow {
  return row;
}

/** Declares a counter with one label, which the code increments with `counters.name.add(value)`. */
export function labelled<const Label extends LabelValue>(row: LabelledRow<Label>) {
  return row;
}

/** The union type of the label values that the counter declaration `Row` accepts. */
export type LabelOf<Row> = Row extends LabelledRow<infer Label> ? Label : never;

type CounterFields<Table> = {
  -readonly [Name in keyof Table]: Table[Name] extends { readonly label: string }
    ? LabelledCounter<LabelOf<Table[Name]>>
    : number;
};

/** A snapshot of the values of all counters that `Table` declares. */
export type CopyOf<Table> = {
  readonly [Name in keyof Table]: Table[Name] extends { readonly label: string }
    ? ReadonlyMap<LabelOf<Table[Name]>, number>
    : number;
};

/**
 * A snapshot of counter values by counter name. A labelled counter has one number for each label
 * value.
 */
export type CounterValues = Readonly<Record<string, number | ReadonlyMap<LabelValue, number>>>;

/**
 * Returns a base class that has one field for each counter declared in `table`, and a `copy` method
 * that takes a snapshot of the values.
 */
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

/** Returns the sum of the counters in `table` that the dashboard shows in `plot`. */
export function plotTotal(plot: Plot, table: CounterTable, values: CounterValues): number {
  return Object.entries(table)
    .reduce((sum, [name, row]) => row.plot === plot ? sum + totalOf(values[name]) : sum, 0);
}
