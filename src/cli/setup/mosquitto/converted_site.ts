/** Adds what a new site has to the converter's result. It writes no file. */
import { usesClientId } from "../../../auth/acl/substitution.ts";
import type { LoadOptions } from "../../../config/walk.ts";
import type { ImportedState } from "../../../mosquitto/carry_over.ts";
import type { Installation } from "../../../mosquitto/installation.ts";
import type { MosquittoListener } from "../../../mosquitto/listeners.ts";
import type { MosquittoImport } from "../../../mosquitto/move.ts";
import { DATABASE_NAME, translation } from "../../../mosquitto/translate.ts";
import { CONFIGURATION_FILE, OPERATORS_FILE } from "../../init_template.ts";
import { changeSite } from "../site_changes.ts";
import { SiteFiles } from "../site_files.ts";
import { CHECK_COMMAND, type SiteChoices } from "../site_template.ts";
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
  readonly hasClientIdRules: boolean;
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
  const file = `${move.directory}/${CONFIGURATION_FILE}`;
  const configuration = new SiteFiles(file, options, yaml.text);
  changeSite(configuration, { ...choices, tls: false });

  const encoded = (text: string) => new TextEncoder().encode(text);
  const files = new Map<string, Uint8Array>(copies.files);
  for (const [path, text] of move.files) files.set(path, encoded(text));
  files.set(file, encoded(configuration.main.text));
  const aclFile = `${move.directory}/acl.yaml`;
  const { revealsAlerts, narrows } = permissions;
  const alerts = "Some clients may read $SYS/# but not every topic, and alerts reveal readings.";
  return {
    configuration,
    files,
    hook: copies.hook,
    listeners: listeners.converted,
    isRestricted: permissions.restricted,
    hasClientIdRules: usesClientId(move.files.get(aclFile)!),
    concerns: [
      ...listeners.concerns,
      ...revealsAlerts && !narrows ? [`${alerts} Narrow their rules to $SYS/broker/#.`] : [],
    ],
    notes: [
      ...accessNotes(listeners, permissions.restricted && aclFile),
      ...listeners.notes,
      ...revealsAlerts && narrows ? [`${alerts} So acl.yaml denies them $SYS/alerts/#.`] : [],
      ...copies.notes,
    ],
  };
}

/** Says where logins and rights are now, and how a device gets them. */
function accessNotes({ converted, takeUsers }: SiteListeners, aclFile: string | false): string[] {
  const places = Map.groupBy(
    converted.filter(({ keys, plugin }) => keys.password_file !== undefined && !plugin),
    ({ keys }) => String(keys.password_file),
  );
  const files = [...places].map(([file, own]) =>
    places.size === 1 ? file : `${file} (${own.map(({ name }) => name).join(", ")})`
  );
  const command = `sudo saguin --passwd add ${places.size === 1 ? files[0] : "FILE"} NAME`;
  const notes = [];
  if (files.length > 0) {
    notes.push(
      `mosquitto's users are now in ${files.join(", ")}. To add a device, run "${command}".` +
        (takeUsers ? " Users on the page adds one too, but lists only those added there." : ""),
    );
  }
  if (converted.some(({ plugin }) => plugin?.source?.name === "users")) {
    notes.push(
      "The users of dynamic security are now under Settings > Users on the page. Add devices there.",
    );
  }
  if (aclFile) {
    notes.push(`Rights are now in ${aclFile}. Give a new user its roles there, under users.`);
  }
  if (files.length > 0 || aclFile) {
    notes.push(`After a change to such a file, run "sudo systemctl reload saguin".`);
  }
  return notes;
}
