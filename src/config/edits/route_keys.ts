/** Turns loaded routes back into the keys that a file has. */
import { TABLE_KEYS } from "../checks/ingest.ts";
import { itemOf, pairsOf, type WrittenColumn } from "../ingest/items.ts";
import type { Block } from "../settings.ts";
import { pairsIn } from "../values/pairs.ts";

export interface RollupKeys {
  readonly table: string;
  readonly every?: string;
  readonly time_zone?: string;
  readonly time?: string;
  readonly by?: readonly string[];
  readonly values: readonly string[];
  readonly retention_period?: string;
}

/** The keys that apply to a whole table. */
export interface TableKeys {
  readonly table: string;
  readonly levels?: Readonly<Record<string, number>>;
  readonly columns?: Readonly<
    Record<string, string | Omit<WrittenColumn, "type"> & { type: string }>
  >;
  readonly unique?: readonly string[];
  readonly index?: readonly (string | readonly string[])[];
  readonly retention_period?: string;
  readonly rollups?: readonly RollupKeys[];
}

/** The keys of one route. Further ones are only passed on. */
interface OwnRouteKeys {
  readonly filter: string;
  readonly payload?: string;
  readonly each?: string;
}

export type RouteKeys = TableKeys & OwnRouteKeys;

export interface TableWithRoutes {
  readonly shared: TableKeys;
  readonly routes: readonly OwnRouteKeys[];
}

function valueOf(block: Block, key: string): unknown {
  const texts = block.texts(key);
  switch (key) {
    case "columns":
      return Object.fromEntries(pairsOf(texts));
    case "levels":
      return Object.fromEntries(pairsOf(texts).map(([name, level]) => [name, Number(level)]));
    case "valid_if":
      return Object.fromEntries(pairsIn(texts).map(({ name, value }) => [name, value]));
    case "index":
      return texts.map(itemOf);
    case "unique":
    case "by":
    case "values":
      return texts;
    default:
      return block.flag(key) ?? block.settings.get(key)!.text;
  }
}

function keysOf<Keys>(block: Block, isWanted: (key: string) => boolean = () => true): Keys {
  return Object.fromEntries(
    block.settings.entries().filter(([key, { written }]) => written && isWanted(key))
      .map(([key]) => [key, valueOf(block, key)]),
  ) as Keys;
}

/** @param routes all routes of one table */
export function tableWithRoutes(routes: readonly Block[]): TableWithRoutes {
  const isShared = (key: string) => key === "table" || TABLE_KEYS.includes(key);
  const rollups = routes.flatMap((route) => route.list("rollups")).map((each) => keysOf(each));
  return {
    shared: Object.assign(
      {},
      ...routes.map((route) => keysOf(route, isShared)),
      rollups.length > 0 && { rollups },
    ),
    routes: routes.map((route) => keysOf(route, (key) => !isShared(key))),
  };
}
