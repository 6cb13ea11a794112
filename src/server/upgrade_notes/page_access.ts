/** The notes on who reaches the page without a password. */
import { dirname, resolve } from "node:path/posix";
import { AccessControl } from "../../auth/acl/access.ts";
import { EVERYTHING } from "../../auth/scopes.ts";
import { NO_FILE } from "../../config/defaults/overrides.ts";
import { staysOpen } from "../../operations/open_page.ts";
import { hidesPayloads } from "../../operations/start_link.ts";
import { forShell } from "../../platform/text/for_shell.ts";
import { wasComplete } from "./complete_file.ts";
import type { UpgradeNote, UpgradeSite } from "./note.ts";

/** An operator who may do everything loses nothing with the link. */
export function* unprintedLinkNotes(site: UpgradeSite): Iterable<UpgradeNote> {
  const { configuration: { operations }, settings, credentials } = site;
  if (choosesLink(site) || hidesPayloads(settings) || wasComplete(site)) return;
  if (!operations?.listeners.some(({ kind }) => kind !== "unix")) return;
  const files = [...new Set(credentials.operators.values())];
  const hasOwner = files.some(({ credentials }) =>
    credentials.values().some(({ scopes }) => scopes?.includes(EVERYTHING))
  );
  if (operations.actions && hasOwner) return;
  const where = files.length > 0 ? "" : ", except on a terminal outside a container";
  const page = settings.namesPage ? "" : ", and operations: {} to keep the page";
  yield {
    loss: `The broker no longer prints the link with the token${where}. Whoever took it from the ` +
      `log could do everything on the page. If nobody needs it, write start_link: false${page}`,
    ...setting(site, "start_link", "true"),
  };
}

export function* closingPageNotes(site: UpgradeSite): Iterable<UpgradeNote> {
  const { configuration, credentials } = site;
  if (isNewPage(site)) return;
  const access = new AccessControl(configuration, credentials.acl);
  const clients = { listeners: configuration.mqtt.listeners, credentials, access };
  const closing =
    configuration.operations?.listeners.filter((page) =>
      page.passwordFile === undefined && (page.kind === "unix" || !page.tls?.requireCertificate) &&
      !staysOpen(page, clients)
    ) ?? [];
  if (closing.length === 0) return;
  const places = closing.map((page) => page.kind === "unix" ? page.socket : page.address.text);
  const folder = configuration.file === NO_FILE ? "." : dirname(configuration.file);
  const file = resolve(folder, "operators.passwd");
  const { how, line } = setting(site, "operations.password_file", file);
  yield {
    loss: `Callers without a password get only /health and /metrics at ${places.join(" and ")}, ` +
      "because anonymous MQTT clients may not read #. Once the page has passwords, browsers, " +
      "scripts and Prometheus must send one",
    how: `run saguin --passwd add ${forShell(file)} admin, and ${how}`,
    line,
  };
}

export function* newPageNotes(site: UpgradeSite): Iterable<UpgradeNote> {
  const [page] = site.configuration.operations?.listeners ?? [];
  if (page?.kind !== "tcp" || !isNewPage(site)) return;
  yield {
    loss:
      `This site has had no page, and now serves one at ${page.address.text}. Its callers get ` +
      "the metrics, and more where anonymous MQTT clients may read #",
    ...setting(site, "start_link", "false"),
  };
}

function choosesLink({ settings }: UpgradeSite): boolean {
  return settings.at("broker.start_link")?.written === true;
}

function isNewPage(site: UpgradeSite): boolean {
  return !site.settings.namesPage && !choosesLink(site) && wasComplete(site);
}

/** @param key a path below `broker` */
function setting({ configuration: { file } }: UpgradeSite, key: string, value: string) {
  const path = ["broker", ...key.split(".")];
  if (file === NO_FILE) {
    const line = `SAGUIN_${path.join("__").toUpperCase()}=${forShell(value)}`;
    return { how: "set this variable for the broker", line };
  }
  const written = /^[\w./-]+$/.test(value) ? value : JSON.stringify(value);
  const line = `${path.pop()}: ${written}`;
  return { how: `write below ${path.join(".")} in ${file}`, line };
}
