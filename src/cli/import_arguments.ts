/** Checks the flags of `--import`. */
import type { ImportFlags, NO_HEADING as HEADING_IN_IMPORT } from "../import/reading.ts";
import { visible } from "../platform/text/visible.ts";
import { zoneFault, zoneOfOffset } from "../platform/time/buckets.ts";
import type { ConfigurationChoice } from "./arguments.ts";
import type { Flag } from "./flags.ts";

export interface ImportCommand extends ConfigurationChoice {
  readonly kind: "import";
  readonly from: string;
  readonly table: string;
  readonly flags: ImportFlags;
  readonly isDryRun: boolean;
}

export interface ChannelImportCommand extends ConfigurationChoice {
  readonly kind: "import";
  readonly from: string;
  readonly channel: string;
  readonly hasNoOverlap: boolean;
  readonly isDryRun: boolean;
}

/** It is repeated here, so that a broker does not load the code of imports. */
const NO_HEADING: typeof HEADING_IN_IMPORT = "empty heading";

const CHANNEL_FLAGS = ["import", "channel", "config", "data", "dry-run", "no-overlap"];

export function readImport(
  given: ReadonlyMap<string, { readonly flag: Flag; readonly value: string | undefined }>,
  operands: readonly string[],
  mappings: readonly string[],
  timeColumns: readonly (string | undefined)[],
): ImportCommand | ChannelImportCommand | { readonly refusal: string } {
  for (const { flag: { name, operands }, value } of given.values()) {
    if (operands === "" || name === "time-column") continue;
    const isChoice = !operands.includes("|") || operands.split("|").includes(value!);
    if (!value || value.startsWith("--") || !isChoice) {
      return { refusal: `--${name} needs a value; write --${name} ${operands}` };
    }
  }
  if (operands.length > 0) {
    return { refusal: `--import takes one file at a time; remove ${visible(operands[0])}` };
  }
  const of = (name: string) => given.get(name)?.value;
  const common = {
    kind: "import",
    from: of("import")!,
    isDryRun: given.has("dry-run"),
    file: of("config"),
    data: of("data"),
  } as const;
  const channel = of("channel");
  if (channel !== undefined) {
    const other = given.keys().find((name) => !CHANNEL_FLAGS.includes(name));
    if (other === undefined) return { ...common, channel, hasNoOverlap: given.has("no-overlap") };
    return { refusal: `--${other} is for an import into a table, and cannot go with --channel` };
  }
  if (given.has("no-overlap")) {
    return { refusal: "--no-overlap is for an import into a channel, and needs --channel" };
  }
  const table = of("table");
  const zone = of("time-zone");
  const timeZone = zone && zoneFault(zone) ? zoneOfOffset(zone) ?? zone : zone;
  if (table === undefined) {
    return { refusal: "--import needs a table; add --table NAME, or --channel NAME for an export" };
  }
  const fault = timeZone && zoneFault(timeZone);
  if (fault) return { refusal: `--time-zone ${visible(timeZone)} ${fault}` };
  const columns = new Map<string, string>();
  for (const mapping of mappings) {
    const [, name, written] = /^([^=]+?) *= *(.*)$/.exec(mapping.trim()) ?? [];
    const heading = written || NO_HEADING;
    if (written === undefined || columns.has(heading)) {
      return {
        refusal: `--column ${visible(mapping)} must be NAME=HEADING, with each heading once`,
      };
    }
    columns.set(heading, name.toLowerCase());
  }
  if (timeColumns.some((it) => it === undefined || it.startsWith("--"))) {
    return { refusal: "--time-column needs a value; write --time-column NAME" };
  }
  const headings = timeColumns.map((it) => it || NO_HEADING);
  // The pair that a refusal suggests may be added to a command that already names the date.
  const [timeColumn, clockColumn] = headings.slice(-2);
  if (headings.slice(0, -2).some((it) => it !== timeColumn)) {
    return {
      refusal: "--time-column is given too often; give it for the date and the time of day",
    };
  }
  const flags = {
    columns: columns.size > 0 ? [...columns] : undefined,
    topic: of("topic"),
    timeColumn,
    clockColumn,
    timeZone,
    dateOrder: of("date-order") as ImportFlags["dateOrder"],
    decimal: of("decimal") as ImportFlags["decimal"],
  };
  return { ...common, table, flags };
}
