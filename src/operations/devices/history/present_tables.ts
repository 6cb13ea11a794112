/** Finds the column in which the configured tables keep a value. */
import { isDeepStrictEqual } from "node:util";
import { columnsOf, type IngestTable } from "../../../config/ingest/table.ts";
import { resolveTable } from "../../../config/resolve/table.ts";
import { type Block, routesByTable, routesIn, type Settings } from "../../../config/settings.ts";
import { type FieldPath, pathText } from "../../../topics/descriptions.ts";
import { covers } from "../../../topics/filter.ts";
import { isPlainRoute } from "../../topics/suiting_tables.ts";
import type { WantedValue } from "./wishes.ts";

export interface PathColumn {
  readonly name: string;
  readonly type: string;
  readonly path: FieldPath;
}

interface PresentTable {
  readonly table: IngestTable;
  readonly routes: readonly Block[];
  readonly columns: readonly PathColumn[];
}

export function columnFor(columns: readonly PathColumn[], { path, types }: WantedValue) {
  const own = columns.filter((column) => isDeepStrictEqual(column.path, path));
  const suits = (type: string) => (column: PathColumn) =>
    column.type === type || type === "REAL" && column.type === "INTEGER";
  return types.map((type) => own.find(suits(type))).find(Boolean)?.name;
}

const made = new WeakMap<Settings, PresentTables>();

export class PresentTables {
  readonly all: PresentTable[] = [];
  readonly #byTopic = new Map<string, PresentTable[]>();
  readonly #byFilter: (readonly [filter: string, table: PresentTable])[] = [];

  static of(settings: Settings): PresentTables {
    return made.getOrInsertComputed(settings, () => new PresentTables(settings));
  }

  private constructor(settings: Settings) {
    for (const [name, routes] of routesByTable(routesIn(settings))) {
      const table = resolveTable(name, routes);
      const columns = columnsOf(table).flatMap(({ name, type, source }) =>
        "path" in source ? { name, type, path: source.path } : []
      );
      const present = { table, routes, columns };
      this.all.push(present);
      for (const filter of routes.filter(isPlainRoute).map((route) => route.text("filter")!)) {
        if (/[+#]/.test(filter)) this.#byFilter.push([filter, present]);
        else this.#byTopic.getOrInsert(filter, []).push(present);
      }
    }
  }

  /** Returns the tables that store each message of a topic or filter as it is. */
  storing(topic: string): PresentTable[] {
    const wide = this.#byFilter.flatMap(([filter, table]) => covers(filter, topic) ? table : []);
    return [...new Set([...this.#byTopic.get(topic) ?? [], ...wide])];
  }

  /** A table without columns offers each key. */
  placeOf(value: WantedValue): { table: string; column: string } | undefined {
    for (const { table, columns } of this.storing(value.topic)) {
      const column = columns.length === 0 ? pathText(value.path) : columnFor(columns, value);
      if (column !== undefined) return { table: table.name, column };
    }
  }
}
