/** The rules for a run-time user, by which a new one is refused and a stored one is judged. */
import { Buffer } from "node:buffer";
import { readHash } from "./hash.ts";
import { hasControlCharacter } from "./lines.ts";

/** The longest user name, client id, role name and password, in UTF-8 bytes. */
export const LONGEST_NAME_BYTES = 1_024;
export const LONGEST_PASSWORD_BYTES = 4_096;
export const MOST_ROLES = 256;

interface JudgedUser {
  readonly name: string;
  readonly hash?: string | undefined;
  readonly roles: readonly string[] | null;
  readonly clientId?: string | undefined;
}

/** Returns why a record cannot be stored, as a sentence that shows no part of the hash. */
export function userFault({ name, hash, roles, clientId }: JudgedUser): string | undefined {
  roles ??= [];
  if (roles.length > MOST_ROLES) return `a user can have at most ${MOST_ROLES} roles`;
  const read = hash === undefined ? undefined : readHash(hash);
  if (read !== undefined && "fault" in read) return `the user ${read.fault.split(";")[0]}`;
  return nameFault("the user name", name) ??
    (clientId === undefined ? undefined : nameFault("the client id", clientId)) ??
    roles.map((role) => nameFault("a role name", role)).find((fault) => fault !== undefined);
}

function nameFault(what: string, text: string): string | undefined {
  if (text === "") return `${what} is empty`;
  if (hasControlCharacter(text)) return `${what} holds a control character`;
  if (!text.isWellFormed()) return `${what} is not valid Unicode`;
  if (Buffer.byteLength(text) > LONGEST_NAME_BYTES) {
    return `${what} is longer than ${LONGEST_NAME_BYTES} bytes`;
  }
  return undefined;
}
