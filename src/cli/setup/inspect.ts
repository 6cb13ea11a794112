/** The step `inspect FILE DATA-FOLDER`, which says what the machine has. It changes nothing. */
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { loadConfiguration } from "../../config/load.ts";
import { shownWebhookUrl } from "../../config/resolve/webhooks.ts";
import { errorText } from "../../platform/log/log.ts";
import { textOf } from "../../platform/text/file_text.ts";
import { visible } from "../../platform/text/visible.ts";
import { tryPorts } from "../../server/dry_run/ports.ts";
import type { Dependencies } from "../main.ts";
import { factLines } from "./facts.ts";
import { ntfyTopicOf } from "./phone.ts";
import { choicesOf, siteText } from "./site_template.ts";
import { holdsData } from "./stored.ts";

/** The SHA-256 of packaging/saguin.yaml in each release. A change of that file adds a line. */
const PACKAGE_FILES = new Set([
  "6ea8d6d81150fcff9f8f53c94a52605ea5810a3fd5350ea433d620bbcb3f7ae8",
  "2c76fc2409949a375aaaf41b86edf4d27d2f3d65e7e599a775897cd09314e8b7",
  "8db2f9e31c38f3626abd075652251d7f035dc090bce2b68d3e1519ad9a002c8e",
  "f9b0e84a7dca52a75adfe46d5f830213069d08106815cf766119d246ffa1948a",
  "b3c90f9822db7b7b8acaddb4a24eb0331e999813fcdd6e065b1db072f443ae20",
  "43081ac6a64e07abcd075edf02a6024b4cf786657ad6a991cf9e0e23be6da8f7",
]);

export function isPackageFile(bytes: Uint8Array): boolean {
  return PACKAGE_FILES.has(createHash("sha256").update(bytes).digest("hex"));
}

export async function inspectStep(
  [file, folder]: readonly string[],
  on: Dependencies,
): Promise<number> {
  try {
    on.stdout(factLines({ data: await holdsData(folder) }));
  } catch (error) {
    const why = visible(errorText(error));
    on.stderr(`saguin-setup: warning: the database in ${folder} cannot be read: ${why}\n`);
    on.stdout(factLines({ data: true }));
  }
  if (!existsSync(file)) return 0;
  const bytes = on.options.readFile(file);
  on.stdout(factLines({ packaged: isPackageFile(bytes) }));
  const loading = loadConfiguration(file, on.options);
  // The file may need the service's variables. The step `check` has them, and reports the errors.
  if ("findings" in loading) return 0;
  const choices = choicesOf(loading.configuration);
  on.stdout(factLines({
    unedited: siteText(choices) === textOf(bytes),
    backup_dir: choices.backupDir,
    backup_files: choices.backupFiles,
    tls: choices.tls,
    remote_page: choices.remotePage,
    phone: choices.phone && shownWebhookUrl(choices.phone),
    ntfy_topic: ntfyTopicOf(choices.phone) ?? "",
  }));
  for (const { port, error } of await tryPorts(loading.configuration)) {
    if (error?.cause instanceof Deno.errors.AddrInUse) on.stdout(factLines({ busy_port: port! }));
  }
  return 0;
}
