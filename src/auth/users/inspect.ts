/**
 * Reads the run-time users for a command such as `--acl`. It takes no lock and changes nothing, so
 * it works beside a running broker.
 */
import type { Configuration } from "../../config/configuration.ts";
import { Findings } from "../../config/yaml/finding.ts";
import type { ReadFile } from "../../config/named_files.ts";
import { type DatabaseConfiguration, openStored } from "../../storage/opening/open_stored.ts";
import { storedNotes } from "../../storage/channels/database_rows.ts";
import { USER_NOTES } from "../../storage/notes/rows.ts";
import { loadCredentials } from "../credentials.ts";
import { parseUser } from "./store.ts";
import type { StoredUser } from "./user.ts";

/**
 * Returns the users by name, without those whose name a password file has taken. There are none if
 * no broker has created the database yet.
 * @throws Error if the database cannot be read
 */
export async function storedUsers(
  configuration: Configuration,
  readFile: ReadFile,
  open = (provider: DatabaseConfiguration) => openStored(provider, { anyRole: true }),
): Promise<Map<string, StoredUser>> {
  const { auth, storage } = configuration;
  const provider = storage.providers.get(auth!.users!.storage)!;
  if (provider.type === "memory") return new Map();
  await using data = await open(provider);
  const users = (await storedNotes(data, USER_NOTES)).map((note) => parseUser(note, provider.name));
  // A password file that cannot be read is left out here. `--check-config` reports it.
  const { listeners, amqpListeners, httpListeners } = loadCredentials(
    configuration,
    readFile,
    new Findings(),
  );
  const all = [...listeners.values(), ...amqpListeners.values(), ...httpListeners?.values() ?? []];
  const isTaken = (name: string) => all.some(({ passwords }) => passwords?.credentials.has(name));
  return new Map(users.filter(({ name }) => !isTaken(name)).map((user) => [user.name, user]));
}
