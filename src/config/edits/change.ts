/** The changes that the page can ask for, and the list of what is saved. */
import { type Block, routesByTable, routesIn, rulesIn, type Settings } from "../settings.ts";
import { editsFileOf, isSaved } from "./saved.ts";

/** A route or a rule, with the keys that it has in a configuration. */
export type SavedKeys = Readonly<Record<string, unknown>>;

export type EditsChange =
  | { readonly change: "add-route"; readonly route: SavedKeys }
  | { readonly change: "remove-route"; readonly table: string; readonly filter: string }
  /** `table` may also name a rollup. */
  | { readonly change: "set-retention"; readonly table: string; readonly retention_period: string }
  | { readonly change: "add-rule"; readonly name: string; readonly rule: SavedKeys }
  | {
    readonly change: "replace-rule";
    readonly name: string;
    readonly rule: SavedKeys;
    /** The rule that the operator began with. */
    readonly was: SavedKeys;
  }
  | { readonly change: "remove-rule"; readonly name: string };

export class ChangeRefused extends Error {
  constructor(
    readonly kind: "invalid" | "not_found" | "conflict" | "deletes_rows" | "not_stored",
    reason: string,
  ) {
    super(reason);
  }
}

export interface EditsStore {
  /** Returns undefined if no edits file is configured. */
  list(): object | undefined;
  /** @throws ChangeRefused */
  save(change: EditsChange, mayDeleteRows: boolean): Promise<void>;
}

export function writtenKeys({ settings }: Block): Record<string, string> {
  return Object.fromEntries(
    settings.entries().filter(([, { written }]) => written).map(([key, { text }]) => [key, text]),
  );
}

/** @param written the settings as the files have them, with those that wait for a restart */
export function listOfSaved(written: Settings, inForce: Settings) {
  const tablesOf = (settings: Settings) =>
    routesByTable(routesIn(settings).filter((route) => isSaved(settings, route)));
  const retention = (block: Block) => ({
    table: block.text("table"),
    retention_period: block.settings.get("retention_period")!.text,
  });
  const kept = new Set(routesIn(written).map((route) => route.text("table")));
  return {
    file: editsFileOf(written),
    tables: [...tablesOf(written).values()].map((routes) => ({
      ...retention(routes[0]),
      filters: routes.map((route) => route.text("filter")),
      rollups: routes.flatMap((route) => route.list("rollups")).map(retention),
    })),
    rules: rulesIn(written).filter((rule) => isSaved(written, rule))
      .map((rule) => ({ name: rule.name, rule: writtenKeys(rule) })),
    removed_at_restart: [...tablesOf(inForce).keys()].filter((table) => !kept.has(table)),
  };
}
