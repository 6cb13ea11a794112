/** Tells the routes and rules of `broker.operations.edits_file` from those of the main file. */
import type { Block, Settings } from "../settings.ts";

export const EDITS_KEY = "broker.operations.edits_file";

export function editsFileOf(settings: Settings): string | undefined {
  return settings.at(EDITS_KEY)?.text;
}

/** Returns true if a route, a rule or a whole section comes from the edits file. */
export function isSaved(settings: Settings, { place }: Pick<Block, "place">): boolean {
  return place.file === editsFileOf(settings);
}
