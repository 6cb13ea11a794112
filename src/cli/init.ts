import { Buffer } from "node:buffer";
import { join } from "node:path/posix";
import { hashPassword, writeHash } from "../passwords/hash.ts";
import { EVERYTHING } from "../auth/scopes.ts";
import { forShell } from "../platform/text/for_shell.ts";
import { visible } from "../platform/text/visible.ts";
import { reason } from "../config/walk.ts";
import { removeIfThere } from "../platform/files.ts";
import { CONFIGURATION_FILE, OPERATORS_FILE, TEMPLATE, USERS_FILE } from "./init_template.ts";
import { writePasswordFile } from "./passwd.ts";
import type { CommandStreams } from "./streams.ts";

export const USER = "device";
export const OPERATOR = "admin";

const PASSWORD_BYTES = 12;

/** It never replaces a file. */
export async function init(directory: string, on: CommandStreams): Promise<number> {
  const [users, operators, configuration] = [USERS_FILE, OPERATORS_FILE, CONFIGURATION_FILE]
    .map((name) => join(directory, name));
  const userPassword = newPassword();
  const operatorPassword = newPassword();
  const written: string[] = [];
  try {
    Deno.mkdirSync(directory, { recursive: true });
    const names = new Set([...Deno.readDirSync(directory)].map(({ name }) => name));
    const taken = [CONFIGURATION_FILE, USERS_FILE, OPERATORS_FILE].find((name) => names.has(name));
    if (taken !== undefined) {
      on.stderr(`saguin: ${visible(join(directory, taken))} exists; --init replaces no file\n`);
      return 1;
    }
    written.push(users, operators, configuration);
    writePasswordFile(users, await firstLogin(USER, userPassword));
    writePasswordFile(operators, await firstLogin(OPERATOR, operatorPassword));
    Deno.writeTextFileSync(configuration, TEMPLATE, { createNew: true });
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    written.forEach(removeIfThere);
    on.stderr(`saguin: --init cannot write to ${visible(directory)}: ${reason(error)}\n`);
    return 1;
  }
  on.stdout(`Wrote ${visible(configuration)} and two password files.
Note these passwords now. The files hold only their hashes.

  MQTT user  ${USER}  password ${userPassword}
  Operator   ${OPERATOR}   password ${operatorPassword}

Next:
  Start the broker  saguin -c ${forShell(configuration)}
  Publish           mosquitto_pub -u ${USER} -P ${userPassword} -t hello -m world
  Open the page     http://127.0.0.1:9883/ and log in as ${OPERATOR}
  Add a user        saguin --passwd add ${forShell(users)} NAME
`);
  return 0;
}

export function newPassword(): string {
  return Buffer.from(crypto.getRandomValues(new Uint8Array(PASSWORD_BYTES))).toString("hex");
}

/** Returns the text of a new password file. */
export async function firstLogin(user: string, password: string): Promise<string> {
  const hash = writeHash(await hashPassword(new TextEncoder().encode(password)));
  return user === OPERATOR ? `${user}:${hash}:${EVERYTHING}\n` : `${user}:${hash}\n`;
}
