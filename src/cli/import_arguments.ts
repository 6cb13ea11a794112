/** Checks the flags of `--import`. */
import type { ImportFlags } from "../import/reading.ts";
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
  readonly isDryRun: boolean;
}

const CHANNEL_FLAGS = ["import", "channel", "config", "data", "dry-run"];

export function readImport(
  given: ReadonlyMap<string, { readonly flag: Flag; readonly value: string | undefined }>,
  operands: readonly string[],
  mappings: readonly string[],
  timeColumns: readonly string[],
): ImportCommand | ChannelImportCommand | { readonly refusal: string } {
  for (const { flag: { name, operands }, value } of given.values()) {
    if (operands === "") continue;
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
    if (other === undefined) return { ...common, channel };
    return { refusal: `--${other} is for an import into a table, and cannot go with --channel` };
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
    const [, name, heading] = /^([^=]+?) *= *(.+)$/.exec(mapping.trim()) ?? [];
    if (heading === undefined || columns.has(heading)) {
      return {
        refusal: `--column ${visible(mapping)} must be NAME=HEADING, with each heading once`,
      };
    }
    columns.set(heading, name.toLowerCase());
  }
  if (timeColumns.some((it) => !it || it.startsWith("--"))) {
    return { refusal: "--time-column needs a value; write --time-column NAME" };
  }
  // The pair that a refusal suggests may be added to a command that already names the date.
  const [timeColumn, clockColumn] = timeColumns.slice(-2);
  if (timeColumns.slice(0, -2).some((it) => it !== timeColumn)) {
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
