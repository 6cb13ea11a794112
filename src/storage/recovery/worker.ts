/** Salvages on a thread, so that the process still takes signals and renews its leases. */
import { dirname } from "node:path/posix";
import { inheritOwner } from "../../platform/file_owner.ts";
import { errorText } from "../../platform/log/log.ts";
import { describeLosses, type RightAtRisk } from "../salvage/report.ts";
import { salvage } from "../salvage/salvage.ts";

/** An alert must fit into a message. The folder of the damaged file gets the whole list. */
const MOST_RANGES = 20;
const LONGEST_TEXT = 1_500;

export interface SalvageRequest {
  readonly path: string;
  readonly target: string;
  /** The stored rights that the configuration relies on. */
  readonly rights: readonly RightAtRisk[];
}

export type SalvageNews =
  | { readonly step: string }
  | { readonly lost: string }
  | { readonly error: string };

export async function answerSalvage(
  { path, target, rights }: SalvageRequest,
  tell: (news: SalvageNews) => void,
): Promise<void> {
  try {
    const found = await salvage(path, target, {
      copied: (bytes, total) => tell({ step: `copied ${bytes} of ${total} bytes` }),
      checking: (part) => tell({ step: `checking ${part}` }),
    });
    const report = { ...found, rights: found.rights.filter((right) => rights.includes(right)) };
    const lines = describeLosses(report, MOST_RANGES);
    if (report.rights.length > 0) return tell({ error: lines[0] });
    const list = `${dirname(target)}/lost.txt`;
    Deno.writeTextFileSync(list, describeLosses(report).join("\n") + "\n", { createNew: true });
    inheritOwner(list);
    const lost = lines.join("; ");
    tell({ lost: lost.length > LONGEST_TEXT ? `${lost.slice(0, LONGEST_TEXT)}...` : lost });
  } catch (error) {
    tell({ error: errorText(error) });
  }
}
