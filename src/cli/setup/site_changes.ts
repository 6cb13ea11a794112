/**
 * Applies the flags of a later run to a file that its owner may have edited. Each change touches only
 * its own lines, and counts only if the file then loads and says what was asked for.
 */
import { isDeepStrictEqual } from "node:util";
import type { Configuration } from "../../config/configuration.ts";
import type { Loading } from "../../config/load.ts";
import { NO_TLS_LISTENER } from "../init_template.ts";
import { ntfyTopicOf } from "./phone.ts";
import {
  backupLines,
  CHECK_COMMAND,
  choicesOf,
  PAGE_LISTENERS,
  phoneBridge,
  type SiteChoices,
  TLS_LISTENER,
} from "./site_template.ts";
import { YamlText } from "./yaml_text.ts";

/** @throws Error with the lines to write by hand, if the file has no place for a change */
export function changedSite(
  text: string,
  before: Configuration,
  wanted: SiteChoices,
  load: (text: string) => Loading,
): string {
  let present = choicesOf(before);
  // The unit opens one folder for backups, so all providers that share it must move together.
  const sharing = providersWith(before, present.backupDir);
  const applies = (change: Partial<SiteChoices>, changed: string) => {
    const expected = { ...present, ...change };
    if (isDeepStrictEqual(expected, present)) return true;
    const loading = load(changed);
    if ("findings" in loading || loading.harmless !== undefined) return false;
    if (!isDeepStrictEqual(choicesOf(loading.configuration), expected)) return false;
    if (!providersWith(loading.configuration, expected.backupDir).isSupersetOf(sharing)) {
      return false;
    }
    [text, present] = [changed, expected];
    return true;
  };
  const { backupDir, backupFiles, tls, remotePage, phone } = wanted;
  // Nobody has asked for TLS, so it is added only where the setup itself had to leave it out.
  if (tls && text.includes(CHECK_COMMAND)) {
    applies({ tls }, text.replace(NO_TLS_LISTENER, TLS_LISTENER));
  }
  let byHand = "";
  const moved = withValues(text, "broker.storage.providers", sharing, {
    backup_dir: backupDir,
    backup_files: String(backupFiles),
  });
  if (!applies({ backupDir, backupFiles }, moved)) {
    byHand += `Give each provider with backups these values:\n${backupLines(wanted)}`;
  }
  const opened = text.replace(/^ {4}edits_file: .*\n/m, (line) => line + PAGE_LISTENERS);
  if (remotePage && !applies({ remotePage }, opened)) {
    byHand += `Give broker.operations these listeners:\n${PAGE_LISTENERS}`;
  }
  if (!applies({ phone }, withPhone(text, present.phone, phone))) {
    byHand += `Write this below bridges:\n${
      phoneBridge(ntfyTopicOf(phone) ? phone : "YOUR-URL")
    }\n`;
  }
  if (byHand === "") return text;
  throw new Error(
    `the setup finds no safe place for this change in saguin.yaml.\n${byHand}` +
      "Then run the same command again.",
  );
}

function providersWith({ storage }: Configuration, backupDir: string): Set<string> {
  const found = storage.providers.values()
    .filter((it) => it.type === "sqlite" && it.backupDir === backupDir);
  return new Set(found.map(({ name }) => name));
}

/** Replaces the values that are written in the named entries of a section. */
function withValues(
  text: string,
  section: string,
  names: ReadonlySet<string>,
  values: Readonly<Record<string, string>>,
): string {
  const yaml = new YamlText(text);
  yaml.replaceValues((_, keys) => {
    const [name, key] = keys.slice(-2);
    return keys.slice(0, -2).join(".") === section && names.has(name) ? values[key] : undefined;
  });
  return yaml.text;
}

function withPhone(text: string, old: string, url: string): string {
  if (old !== "") return withValues(text, "bridges", new Set(["phone"]), { peer: url });
  const bridges = /^bridges:.*\n/m;
  if (bridges.test(text)) return text.replace(bridges, (line) => `${line}${phoneBridge(url)}\n`);
  return text.replace(/(?=\n# A channel is for)|$/, () => `\nbridges:\n${phoneBridge(url)}\n`);
}
