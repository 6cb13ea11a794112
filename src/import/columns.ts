/** Applies `--column` to the time and the topic. `Documents` applies it to the payload. */
import type { Documents } from "./documents.ts";
import { type ImportFlags, ImportStopped } from "./reading.ts";
import { namesIn, withTag } from "./topics.ts";

export function withColumns(flags: ImportFlags, documents: Documents, templates: string[]) {
  const times = ["time", "_received_at", ...documents.timeColumns.map(({ name }) => name)];
  const known = [...new Set([...documents.valueColumns, ...namesIn(templates), ...times])];
  let { timeColumn } = flags;
  for (const [heading, name] of flags.columns ?? []) {
    if (!known.some((it) => it.toLowerCase() === name)) {
      throw new ImportStopped(`--column cannot fill ${name}; it can fill ${known.join(", ")}`);
    }
    if (times.some((it) => it.toLowerCase() === name)) timeColumn ??= heading;
    templates = templates.map((template) => withTag(template, name, heading));
  }
  return { timeColumn, templates };
}
