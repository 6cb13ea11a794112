import type { Settings } from "../settings.ts";
import { DEFAULTS_LINE, DEFAULTS_YEAR } from "../table/key.ts";
import { isPiped, NO_FILE } from "./overrides.ts";
import { DEFAULTS_VARIABLE } from "./variables.ts";

/**
 * Returns the line in which `--check-config` mentions the key `defaults`, or an empty text. A piped
 * configuration gets none, because it comes from a script, which may compare the whole output.
 */
export function defaultsAdvice(settings: Settings, file: string): string {
  if (settings.text("defaults") !== undefined || isPiped(file)) return "";
  const step = file === NO_FILE
    ? `Set ${DEFAULTS_VARIABLE}=${DEFAULTS_YEAR}`
    : `Add the line "${DEFAULTS_LINE}"`;
  return `${step} to get the recommended defaults, which the manual lists in upgrades.md.\n`;
}
