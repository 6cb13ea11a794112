/**
 * The step `mosquitto`, which converts an installation into a site. It changes none of mosquitto's
 * files. With `--write=nothing` it is a trial, `files` leaves out the database, and `all` has it.
 *
 * It prints the facts `port`, `concern` for what needs the user's yes, `difference` for what does
 * not, and `note` for the report.
 */
import { dirname } from "node:path/posix";
import { parseArgs } from "node:util";
import { readCarried } from "../../../mosquitto/carry_over.ts";
import { Installation } from "../../../mosquitto/installation.ts";
import { MosquittoImport } from "../../../mosquitto/move.ts";
import { DATABASE_NAME } from "../../../mosquitto/translate.ts";
import { replaceFile } from "../../../platform/files.ts";
import { visible } from "../../../platform/text/visible.ts";
import { systemClock } from "../../../platform/time/clock.ts";
import { listenersOf } from "../../../server/dry_run/ports.ts";
import { readReferencedFiles } from "../../../server/referenced_files.ts";
import { DatabaseDraft } from "../../../storage/migrate/sides/database_draft.ts";
import { fillDatabase, sourceFault } from "../../from_mosquitto.ts";
import type { Dependencies } from "../../main.ts";
import { factLines } from "../facts.ts";
import { phoneUrl } from "../phone.ts";
import { convertSite } from "./converted_site.ts";
import { differencesOf } from "./differences.ts";
import { hooksThatName, unitsThatName } from "./references.ts";
import { databaseOf, type MosquittoState } from "./saving.ts";

const TEXT = { type: "string", default: "" } as const;
const OPTIONS = {
  file: TEXT,
  etc: TEXT,
  data: TEXT,
  write: TEXT,
  /** Where certbot's hook is written, if the site needs one. */
  hook: TEXT,
  /** A `MosquittoState`. */
  state: TEXT,
  everywhere: TEXT,
  "busy-ports": TEXT,
  "backup-dir": TEXT,
  "backup-files": TEXT,
  tls: TEXT,
  "remote-page": TEXT,
  "phone-file": TEXT,
};

export async function mosquittoStep(
  operands: readonly string[],
  { options, stdout }: Dependencies,
): Promise<number> {
  const { values } = parseArgs({ args: [...operands], options: OPTIONS });
  requireSource(values.file);
  const phone = Deno.readTextFileSync(values["phone-file"]);
  if ([values["backup-dir"], phone].some((text) => text.includes("${env:"))) {
    throw new Error("the broker would take ${env: in a folder or a URL for a variable");
  }
  const now = systemClock.wall();
  const move = new MosquittoImport(values.file, values.etc);
  const installation = new Installation(move, values.everywhere === "yes");
  using carried = readCarried(installation, move, now);
  const site = convertSite(installation, carried, move, options, {
    data: values.data,
    busyPorts: values["busy-ports"].match(/\d+/g)?.map(Number) ?? [],
    backupDir: values["backup-dir"],
    backupFiles: values["backup-files"] === "yes",
    tls: values.tls === "yes",
    remotePage: values["remote-page"] === "yes",
    phone: phoneUrl(phone, ""),
  });
  const loading = site.configuration.valid();

  if (values.write !== "nothing") {
    for (const [path, bytes] of site.files) writeForService(path, bytes);
    if (site.hook !== undefined) Deno.writeTextFileSync(values.hook, site.hook);
  }
  if (values.write === "all") {
    const { credentials, findings } = await readReferencedFiles(loading, options.readFile);
    if (findings !== "") throw new Error(findings.trimEnd());
    using draft = new DatabaseDraft(`${values.data}/${DATABASE_NAME}`);
    await fillDatabase(draft, carried, move, { ...loading, credentials }, now);
  }

  const tell = (name: string, sentences: readonly string[]) =>
    sentences.forEach((sentence) => stdout(factLines({ [name]: visible(sentence) })));
  const { concerns, differences } = differencesOf(
    installation,
    move,
    site,
    values.state as MosquittoState,
    carried?.sessions.map(({ clientId }) => clientId) ?? [],
  );
  tell("concern", [...concerns, ...site.concerns, ...unitsThatName(), ...hooksThatName()]);
  tell("difference", differences);
  if (carried !== undefined) {
    const { retained, sessions, waiting } = carried;
    tell("note", [
      `From mosquitto came retained messages (${retained.length}), sessions (${sessions.length}) ` +
      `and waiting messages (${waiting}).`,
    ]);
  }
  tell("note", site.notes);
  for (const { listener } of listenersOf(loading.configuration)) {
    if (listener.kind !== "unix") stdout(factLines({ port: listener.address.port }));
  }
  return 0;
}

/** The step `mosquitto-database FILE` prints the path of mosquitto's database, if it is to have one. */
export function mosquittoDatabaseStep([file]: readonly string[], { stdout }: Dependencies): number {
  requireSource(file);
  const move = new MosquittoImport(file, "/");
  stdout(`${databaseOf(new Installation(move), move) ?? ""}\n`);
  return 0;
}

function requireSource(file: string): void {
  const fault = sourceFault(file);
  if (fault !== undefined) throw new Error(`${file} ${fault}`);
}

/** The service reads the file through the group of the configuration's folder, which it inherits. */
function writeForService(path: string, bytes: Uint8Array): void {
  Deno.mkdirSync(dirname(path), { recursive: true, mode: 0o750 });
  replaceFile(path, bytes, 0o600, (beside) => Deno.chmodSync(beside, 0o640));
}
