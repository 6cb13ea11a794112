/** Adds what a new site has to the converter's result. It writes no file. */
import type { LoadOptions } from "../../../config/walk.ts";
import type { ImportedState } from "../../../mosquitto/carry_over.ts";
import type { Installation } from "../../../mosquitto/installation.ts";
import type { MosquittoListener } from "../../../mosquitto/listeners.ts";
import type { MosquittoImport } from "../../../mosquitto/move.ts";
import { DATABASE_NAME, translation } from "../../../mosquitto/translate.ts";
import { CONFIGURATION_FILE, OPERATORS_FILE } from "../../init_template.ts";
import { changeSite } from "../site_changes.ts";
import { SiteFiles } from "../site_files.ts";
import { BROKER_ALERTS, CHECK_COMMAND, type SiteChoices } from "../site_template.ts";
import { YamlText } from "../yaml_text.ts";
import { SiteListeners } from "./site_listeners.ts";
import { TlsCopies } from "./tls_copies.ts";

const PAGE_PORT = 9883;

export interface MoveChoices extends SiteChoices {
  readonly data: string;
  /** The ports of programs that go on running. */
  readonly busyPorts: readonly number[];
}

export interface ConvertedSite {
  readonly configuration: SiteFiles;
  /** By their paths. The configuration comes last. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** The script that renews the copies of certbot's files. */
  readonly hook: string | undefined;
  /** Those of mosquitto, without the ones that the site adds. */
  readonly listeners: readonly MosquittoListener[];
  readonly isRestricted: boolean;
  readonly concerns: readonly string[];
  readonly notes: readonly string[];
}

export function convertSite(
  installation: Installation,
  carried: ImportedState | undefined,
  move: MosquittoImport,
  options: LoadOptions,
  choices: MoveChoices,
): ConvertedSite {
  const listeners = new SiteListeners(installation, move, choices);
  const { text, permissions } = translation(installation, listeners.all, carried, move, {
    database: `${choices.data}/${DATABASE_NAME}`,
    hidesAlerts: true,
  });
  const yaml = new YamlText(`# Check a change with: ${CHECK_COMMAND}\n${text}`);
  const copies = new TlsCopies(yaml, move);
  yaml.addMissing(
    ["broker"],
    `operations:
  listen:
    tcp:
      - name: local
        address: 127.0.0.1:${listeners.freePort(PAGE_PORT)}
  password_file: ${OPERATORS_FILE}
  actions: true # operators see payloads and make changes, as far as their scopes reach
  edits_file: ${choices.data}/saguin-edits.yaml # the page saves its tables and alerts here`,
  );
  if (listeners.takeUsers) {
    yaml.addMissing(["broker"], "auth: {users: {}} # the page adds and removes MQTT users");
  }
  yaml.addMissing([], BROKER_ALERTS);
  const file = `${move.directory}/${CONFIGURATION_FILE}`;
  const configuration = new SiteFiles(file, options, yaml.text);
  changeSite(configuration, { ...choices, tls: false });

  const encoded = (text: string) => new TextEncoder().encode(text);
  const files = new Map<string, Uint8Array>(copies.files);
  for (const [path, text] of move.files) files.set(path, encoded(text));
  files.set(file, encoded(configuration.main.text));
  const { revealsAlerts, narrows } = permissions;
  const alerts = "Some clients may read $SYS/# but not every topic, and alerts reveal readings.";
  return {
    configuration,
    files,
    hook: copies.hook,
    listeners: listeners.converted,
    isRestricted: permissions.restricted,
    concerns: [
      ...listeners.concerns,
      ...revealsAlerts && !narrows ? [`${alerts} Narrow their rules to $SYS/broker/#.`] : [],
    ],
    notes: [
      `Logins and rights are now in ${move.directory}, and mosquitto's files no longer count.`,
      ...listeners.notes,
      ...revealsAlerts && narrows ? [`${alerts} So acl.yaml denies them $SYS/alerts/#.`] : [],
      ...copies.notes,
    ],
  };
}
