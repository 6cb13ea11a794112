/**
 * Applies the setup's flags to a configuration that somebody else may have written or edited. Each
 * change touches only its own lines. It counts only if the files then load, say what was asked for,
 * and have kept every other setting.
 */
import { isDeepStrictEqual } from "node:util";
import { listenersOf } from "../../config/checks/listeners.ts";
import type { Block, Settings } from "../../config/settings.ts";
import { NO_TLS_LISTENER, OPERATORS_FILE } from "../init_template.ts";
import { settingsBelow } from "./from/source.ts";
import { ntfyTopicOf } from "./phone.ts";
import { freeName, type SiteFiles } from "./site_files.ts";
import {
  backupLines,
  CHECK_COMMAND,
  choicesOf,
  OWN_LOGINS,
  PAGE_LISTENERS,
  phoneBridge,
  phoneBridgeOf,
  REMOTE_PAGE_KEYS,
  type SiteChoices,
  TLS_KEYS,
} from "./site_template.ts";

/**
 * An empty `backupDir` or `phone`, and a false `tls` or `remotePage`, ask for nothing.
 * @throws Error with the lines to write by hand, if a change does not fit the configuration
 */
export function changeSite(site: SiteFiles, wanted: SiteChoices): void {
  const { backupDir, backupFiles, tls, remotePage, phone } = wanted;
  const present = choicesOf(site.valid().configuration);
  let byHand = "";
  // Nobody has asked for TLS, so it is added only where the setup itself had to leave it out.
  if (tls && !present.tls && site.main.text.includes(CHECK_COMMAND)) {
    applies(site, { tls }, /^broker\.mqtt\.listen\./, addTls);
  }
  if (
    backupDir !== "" && (backupDir !== present.backupDir || backupFiles !== present.backupFiles)
  ) {
    const move = () => moveBackups(site, present.backupDir, wanted);
    if (!applies(site, { backupDir, backupFiles }, /\.backup_\w+$/, move)) {
      byHand += `Give each SQLite provider with backups these values:\n${backupLines(wanted)}\n`;
    }
  }
  if (remotePage && !present.remotePage) {
    if (!applies(site, { remotePage }, /^broker\.operations\.listen\./, openPage)) {
      byHand +=
        `Free port 9443, or give broker.operations these listeners with another port:\n${PAGE_LISTENERS}`;
    }
  }
  const ownKeys = /^bridges\.phone\w*\.peer$/;
  if (phone !== "" && !applies(site, { phone }, ownKeys, () => addPhone(site, phone))) {
    const shown = ntfyTopicOf(phone) ? phone : "YOUR-URL";
    byHand += `Write this below bridges:\n${phoneBridge(shown)}\n`;
  }
  if (byHand === "") return;
  throw new Error(
    `the setup finds no safe place for this change in saguin.yaml.\n${byHand}` +
      "Then run the same command again.",
  );
}

/** @param ownKeys matches the paths of the present settings that may change */
function applies(
  site: SiteFiles,
  choices: Partial<SiteChoices>,
  ownKeys: RegExp,
  change: (site: SiteFiles) => void,
): boolean {
  const before = site.valid();
  const expected = { ...choicesOf(before.configuration), ...choices };
  return site.attempt(() => change(site), (after) => {
    if ("findings" in after || after.faults.length > before.faults.length) return false;
    return isDeepStrictEqual(choicesOf(after.configuration), expected) &&
      keeps(before.settings, after.settings, ownKeys);
  });
}

/** Some defaults depend on which keys are written, such as the address of MQTT. */
function keeps(before: Settings, after: Settings, ownKeys: RegExp): boolean {
  const others = (settings: Settings) =>
    settingsBelow(settings).filter(({ path }) => !ownKeys.test(path))
      .map(({ path, text }) => `${path} ${text}`);
  return new Set(others(before)).isSubsetOf(new Set(others(after)));
}

/** The setup has left the listener as a comment, with its own logins if the plain one has none. */
function addTls(site: SiteFiles): void {
  const lines = `\n${NO_TLS_LISTENER}(\n +# +${OWN_LOGINS})?`.replaceAll("\n", "\r?\n");
  const [comment, logins] = new RegExp(lines).exec(site.main.text) ?? [];
  if (comment === undefined) return;
  site.main.text = site.main.text.replace(comment, "");
  site.addListener("mqtt", "tls", logins ? `${TLS_KEYS}\n${OWN_LOGINS}` : TLS_KEYS);
}

/** The unit opens one folder for backups, so all providers that share it must move together. */
function moveBackups(site: SiteFiles, old: string, wanted: SiteChoices): void {
  const { configuration, settings } = site.valid();
  const shares = ({ name }: Block) => {
    const provider = configuration.storage.providers.get(name);
    return provider?.type === "sqlite" && (provider.backupDir ?? "") === old;
  };
  const providers = settings.block("broker").block("storage").list("providers");
  for (const [index, block] of providers.filter(shares).entries()) {
    const { yaml, path } = site.placeOf(block);
    if (old === "") yaml.addMissing(path, backupLines(wanted));
    yaml.set([...path, "backup_dir"], wanted.backupDir);
    // A further provider without this key goes on leaving the files out of its backups.
    if (block.settings.get("backup_files")?.written || index === 0 && wanted.backupFiles) {
      yaml.set([...path, "backup_files"], String(wanted.backupFiles));
    }
  }
}

function openPage(site: SiteFiles): void {
  const operations = site.valid().settings.block("broker").blocks.get("operations");
  const login = `password_file: ${OPERATORS_FILE}`;
  let keys = REMOTE_PAGE_KEYS;
  if (listenersOf(operations?.blocks.get("listen")).length === 0) {
    site.main.addMissing(["broker", "operations"], login);
  } else if (operations?.text("password_file") === undefined) {
    // What reads /metrics on this machine without a login must go on working.
    keys += `\n${login}`;
  }
  site.addListener("operations", "remote", keys);
}

function addPhone(site: SiteFiles, url: string): void {
  const { configuration } = site.valid();
  const present = phoneBridgeOf(configuration);
  if (present !== undefined) return site.main.set(["bridges", present.name, "peer"], url);
  const name = freeName("phone", configuration.bridges.map(({ name }) => name));
  // Naming `broker` puts the new key behind it, as in a new site's file.
  site.main.addMissing([], `broker: {}\nbridges:\n${phoneBridge(url, name)}`);
}
