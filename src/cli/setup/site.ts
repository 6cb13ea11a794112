/**
 * The step `site`. It writes the configuration that the site should have to `--output`, and prints
 * the ports that this adds.
 */
import { parseArgs } from "node:util";
import type { Configuration } from "../../config/configuration.ts";
import { loadConfiguration } from "../../config/load.ts";
import { listenersOf } from "../../server/dry_run/ports.ts";
import type { Dependencies } from "../main.ts";
import { phoneUrl } from "./phone.ts";
import { changedSite } from "./site_changes.ts";
import { choicesOf, type SiteChoices, siteText } from "./site_template.ts";

const TEXT = { type: "string", default: "" } as const;
const OPTIONS = {
  file: TEXT,
  output: TEXT,
  site: TEXT,
  "backup-dir": TEXT,
  "backup-files": TEXT,
  tls: TEXT,
  "remote-page": TEXT,
  // Other users can read a command line, so the phone's URL comes in a file.
  "phone-file": TEXT,
};

export function siteStep(operands: readonly string[], { options, stdout }: Dependencies): number {
  const { values } = parseArgs({ args: [...operands], options: OPTIONS });
  const load = (text: string) =>
    loadConfiguration(values.file, {
      ...options,
      readFile: (path) =>
        path === values.file ? new TextEncoder().encode(text) : options.readFile(path),
    });
  const valid = (text: string) => {
    const loading = load(text);
    if ("findings" in loading) throw new Error(loading.findings.trimEnd());
    return loading.configuration;
  };
  const phone = Deno.readTextFileSync(values["phone-file"]);
  if ([values["backup-dir"], phone].some((text) => text.includes("${env:"))) {
    throw new Error("the broker would take ${env: in a folder or a URL for a variable");
  }
  const old = values.site === "new" ? undefined : Deno.readTextFileSync(values.file);
  const before = old === undefined ? undefined : valid(old);
  const wanted: SiteChoices = {
    backupDir: values["backup-dir"],
    backupFiles: values["backup-files"] === "yes",
    tls: values.tls === "yes",
    remotePage: values["remote-page"] === "yes",
    phone: phoneUrl(phone, before ? choicesOf(before).phone : ""),
  };
  const text = before ? changedSite(old!, before, wanted, load) : siteText(wanted);
  for (const port of portsOf(valid(text)).difference(portsOf(before))) stdout(`port ${port}\n`);
  Deno.writeTextFileSync(values.output, text, { mode: 0o600 });
  return 0;
}

function portsOf(configuration: Configuration | undefined): Set<number> {
  const listeners = configuration ? listenersOf(configuration) : [];
  return new Set(
    listeners.flatMap(({ listener: it }) => it.kind === "unix" ? [] : it.address.port),
  );
}
