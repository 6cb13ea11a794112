/** Finds out whether the page will be able to save. */
import { dirname } from "node:path/posix";
import { EDITS_KEY, editsFileOf } from "../../config/edits/saved.ts";
import type { ConfigurationPair } from "../../config/in_force.ts";
import { reason } from "../../config/walk.ts";
import { behindLinks } from "../../platform/files.ts";
import { demandWritable, isMadeAtStart } from "../folders.ts";

export function editsFolderWarnings({ settings, configuration }: ConfigurationPair): string[] {
  const file = editsFileOf(settings);
  if (file === undefined) return [];
  const folder = dirname(behindLinks(file));
  try {
    demandWritable(folder);
    return [];
  } catch (error) {
    if (error instanceof Deno.errors.NotFound && isMadeAtStart(folder, configuration)) return [];
    return [
      `${EDITS_KEY} ${file}: this user cannot write the folder ${folder}: ${reason(error)}; ` +
      "the page can save only in a folder that the broker may write, such as that of its data",
    ];
  }
}
