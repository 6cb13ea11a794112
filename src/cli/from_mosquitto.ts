/** Implements `--from-mosquitto`. The mosquitto files are not changed. */
import { Buffer } from "node:buffer";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path/posix";
import type { Credentials } from "../auth/credentials.ts";
import { usersImage } from "../auth/users/store.ts";
import type { Configuration } from "../config/configuration.ts";
import { visible } from "../platform/text/visible.ts";
import { reason } from "../config/walk.ts";
import { type ImportedState, readCarried } from "../mosquitto/carry_over.ts";
import { Installation } from "../mosquitto/installation.ts";
import { keyName } from "../config/yaml/mosquitto_format.ts";
import { KEYS } from "../mosquitto/keys.ts";
import { linesOf, MosquittoImport, readText } from "../mosquitto/move.ts";
import { storeCarried } from "../mosquitto/store_state.ts";
import { DATABASE_NAME, translate } from "../mosquitto/translate.ts";
import { type Nanoseconds, systemClock } from "../platform/time/clock.ts";
import { inheritOwner, makeOwnedFolder, ownerWarning } from "../platform/file_owner.ts";
import { removeIfThere, syncDirectory } from "../platform/files.ts";
import { errorText } from "../platform/log/log.ts";
import { DatabaseDraft } from "../storage/migrate/sides/database_draft.ts";
import { DatabaseImport } from "../storage/migrate/sides/database_import.ts";
import { BESIDE_DATABASE } from "../storage/migrate/steps/places.ts";
import { REVISION } from "../version.ts";

export interface FromMosquittoCommand {
  readonly kind: "from-mosquitto";
  readonly file: string;
  readonly directory: string;
}

interface CheckedConfiguration {
  readonly configuration: Configuration;
  readonly credentials: Credentials;
}

interface MoveOptions {
  readonly stdout: (text: string) => void;
  readonly stderr: (text: string) => void;
  /** If the file is invalid, prints the errors and returns undefined. */
  readonly check: (file: string) => Promise<CheckedConfiguration | undefined>;
}

/**
 * The exit code is 0 if the broker can start with the generated files, even if some settings could
 * not be translated. The code is 1 if mosquitto's database could not be read in full.
 */
export async function fromMosquitto(
  command: FromMosquittoCommand,
  on: MoveOptions,
): Promise<number> {
  const refuse = (says: string) => {
    on.stderr(`saguin: ${visible(says)}\n`);
    return 1;
  };
  const move = new MosquittoImport(resolve(command.file), resolve(command.directory));
  const fault = sourceFault(move.source);
  if (fault !== undefined) return refuse(`${move.source} ${fault}`);
  const now = systemClock.wall();
  const installation = new Installation(move);
  using carried = readCarried(installation, move, now);
  const file = translate(installation, carried, move);
  const database = join(move.directory, DATABASE_NAME);
  const paths = [...move.files.keys(), database, ...BESIDE_DATABASE.map((end) => database + end)];
  const isRepeated = DatabaseDraft.isLeftFor(database) && isUnedited(file, move.files.get(file)!);
  const taken = paths.find((path) => existsSync(path) && !(isRepeated && move.files.has(path)));
  if (taken !== undefined) {
    return refuse(`${taken} is there already; name another directory, or remove it`);
  }
  for (const note of move.notes) on.stdout(`${note}\n`);
  const isNewFolder = !existsSync(move.directory);
  let isWriting = false;
  try {
    if (isNewFolder) makeOwnedFolder(move.directory, 0o750);
    // Until the draft is gone, no broker starts on these files, and this command may replace them.
    using draft = new DatabaseDraft(database);
    isWriting = true;
    for (const [path, text] of move.files) writeNew(path, text);
    syncDirectory(move.directory);
    const checked = await on.check(file);
    if (checked === undefined) {
      const users = move.users.size > 0 ? "run-time users, " : "";
      return refuse(
        `the files are written, without ${users}retained messages and sessions, and need the fixes listed above`,
      );
    }
    await fillDatabase(draft, carried, move, checked, now);
  } catch (error) {
    if (isWriting) paths.forEach(removeIfThere);
    return refuse(`nothing was written to ${move.directory}: ${errorText(error)}`);
  }
  for (const path of move.files.keys()) on.stdout(`wrote ${visible(path)}\n`);
  if (carried !== undefined) {
    const { retained, sessions, waiting } = carried;
    on.stdout(
      `wrote ${
        visible(database)
      } as mosquitto saved it last: retained messages ${retained.length}, ` +
        `sessions ${sessions.length}, waiting messages ${waiting}\n`,
    );
  }
  if (move.users.size > 0) {
    on.stdout(`wrote ${visible(database)} with run-time users: ${move.users.size}\n`);
  }
  const warning = ownerWarning(isNewFolder ? move.directory : file);
  if (warning !== undefined) on.stderr(`saguin: ${visible(warning)}\n`);
  if (move.databaseIncomplete) {
    return refuse(
      "the files are written, but mosquitto's database could not be read in full; see the note about persistence above",
    );
  }
  on.stdout(
    `the web page is off; to turn it on, uncomment the block "operations" in ${visible(file)}\n`,
  );
  on.stdout(`start with: saguin --config ${visible(file)}\n`);
  return 0;
}

/** Makes no database if there is nothing to store. */
export async function fillDatabase(
  draft: DatabaseDraft,
  carried: ImportedState | undefined,
  { users }: MosquittoImport,
  { configuration, credentials }: CheckedConfiguration,
  now: Nanoseconds,
): Promise<void> {
  if (carried === undefined && users.size === 0) return draft.withdraw();
  const target = new DatabaseImport(draft, { revision: REVISION, now });
  if (carried !== undefined) {
    await storeCarried(carried, target, configuration, credentials, users, now);
  }
  if (users.size > 0) {
    const channels = [usersImage([...users.values()], now)];
    await target.write({ channels, sessions: [], groups: [] });
  }
  await target.finish();
}

/** A run that was cut off may have written all of `text`, its beginning or nothing. */
function isUnedited(path: string, text: string): boolean {
  if (!existsSync(path)) return true;
  const written = Deno.readFileSync(path);
  return Buffer.from(text).subarray(0, written.length).equals(written);
}

function writeNew(path: string, text: string): void {
  removeIfThere(path);
  const mode = path.endsWith(".yaml") ? 0o640 : 0o600;
  Deno.writeTextFileSync(path, text, { createNew: true, mode });
  inheritOwner(path);
  using written = Deno.openSync(path);
  written.syncSync();
}

export function sourceFault(path: string): string | undefined {
  let keys: string[];
  try {
    keys = linesOf(readText(path), path).map(({ key }) => keyName(key));
  } catch (error) {
    return `cannot be read: ${reason(error)}; name the mosquitto.conf of the installation`;
  }
  const own = keys.some((key) => KEYS.has(key) && key !== "topic" && key !== "user");
  if (own || keys.every((key) => key === "user")) return undefined;
  return "is no configuration of mosquitto; name its mosquitto.conf, which leads to the other files";
}
