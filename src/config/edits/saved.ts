/** Tells the routes and rules of `broker.operations.edits_file` from those of the main file. */
import { textOf } from "../../platform/text/file_text.ts";
import { type Block, routesByTable, routesIn, rulesIn, type Settings } from "../settings.ts";
import { markIn } from "./missing.ts";

export const EDITS_KEY = "broker.operations.edits_file";

/** The top-level lists that the edits file may have too. They change no table and no rule. */
export const ENTRY_LISTS = ["values", "devices"] as const;

export type EntryList = typeof ENTRY_LISTS[number];

export function editsFileOf(settings: Settings): string | undefined {
  return settings.at(EDITS_KEY)?.text;
}

/** Returns the `markIn` the edits file, if one is configured. */
export function editsMarkOf(settings: Settings): string | undefined {
  const file = editsFileOf(settings);
  return file && markIn(textOf(settings.sources.get(file)));
}

/** Returns true if a route, a rule or a whole section comes from the edits file. */
export function isSaved(settings: Settings, { place }: Pick<Block, "place">): boolean {
  return place.file === editsFileOf(settings);
}

/** Returns the routes of the edits file, by their tables. */
export function savedTables(settings: Settings): Map<string, Block[]> {
  return routesByTable(routesIn(settings).filter((route) => isSaved(settings, route)));
}

/** Like `savedTables`, but without the tables to which the main file has a route too. */
export function ownTables(settings: Settings): Map<string, Block[]> {
  return new Map(
    routesByTable(routesIn(settings)).entries()
      .filter(([, routes]) => routes.every((route) => isSaved(settings, route))),
  );
}

export function savedRules(settings: Settings): Block[] {
  return rulesIn(settings).filter((rule) => isSaved(settings, rule));
}

export function savedEntries(settings: Settings, key: EntryList): Block[] {
  return settings.list(key).filter((entry) => isSaved(settings, entry));
}
