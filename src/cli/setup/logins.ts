/** The step `logins FOLDER PENDING-FOLDER FILE...`, which makes those password files if they are missing. */
import { existsSync } from "node:fs";
import { replaceFile } from "../../platform/files.ts";
import { firstLogin, newPassword, OPERATOR, USER } from "../init.ts";
import { OPERATORS_FILE, USERS_FILE } from "../init_template.ts";
import { writePasswordFile } from "../passwd.ts";

/**
 * Each password is stored for the script's report before its hash is. So whenever a run is
 * interrupted, the next one can still show it.
 */
export async function loginsStep([folder, pending, ...files]: readonly string[]): Promise<number> {
  for (const [user, name] of [[USER, USERS_FILE], [OPERATOR, OPERATORS_FILE]]) {
    if (!files.includes(name) || existsSync(`${folder}/${name}`)) continue;
    const password = newPassword();
    replaceFile(`${pending}/${user}.password`, new TextEncoder().encode(password), 0o600);
    writePasswordFile(`${folder}/${name}`, await firstLogin(user, password));
  }
  return 0;
}
