/**
 * Turns `SAGUIN_USER` and `SAGUIN_PASSWORD` into a password file that exists only in memory. The
 * configuration refers to this file as `env:SAGUIN_USER`.
 */
import { hashPasswordRepeatably, writeHash } from "../../passwords/hash.ts";
import { setHash } from "../../passwords/edit.ts";
import { exactTextOf, NOT_TEXT } from "../../platform/text/file_text.ts";
import { withoutBlankLines } from "../../platform/text/secret_text.ts";
import type { ReadFile } from "../named_files.ts";
import type { Variables } from "./overrides.ts";
import { HIDDEN } from "../values/pairs.ts";
import { looksLikePath } from "../secrets.ts";
import { reason } from "../walk.ts";

export const LOGIN_VARIABLES = [
  "SAGUIN_USER",
  "SAGUIN_USER_FILE",
  "SAGUIN_PASSWORD",
  "SAGUIN_PASSWORD_FILE",
];

/** @throws Error that names the variable, if one is missing or invalid */
export function environmentPasswordFile(variables: Variables, readFile: ReadFile): Uint8Array {
  const user = valueOf("SAGUIN_USER", variables, readFile);
  const password = new TextEncoder().encode(valueOf("SAGUIN_PASSWORD", variables, readFile));
  const edited = setHash("", user, writeHash(hashPasswordRepeatably(password, user)));
  if ("fault" in edited) throw new Error(`SAGUIN_USER ${edited.fault}`);
  return new TextEncoder().encode(edited.text);
}

function valueOf(name: string, variables: Variables, readFile: ReadFile): string {
  const value = variables[name];
  const file = variables[`${name}_FILE`];
  if (file === undefined) {
    if (value !== undefined) return value;
    throw new Error(`${name} is not set; a login needs SAGUIN_USER and SAGUIN_PASSWORD`);
  }
  if (value !== undefined) throw new Error(`${name} and ${name}_FILE are both set; set only one`);
  let text: string;
  try {
    const read = exactTextOf(readFile(file));
    if (read === undefined) throw new Error(`it ${NOT_TEXT}`);
    text = withoutBlankLines(read);
  } catch (error) {
    const shown = looksLikePath(file) ? file : HIDDEN;
    throw new Error(`${name}_FILE names ${shown}, which cannot be read: ${reason(error)}`);
  }
  if (text === "") throw new Error(`${name}_FILE names ${file}, which is empty`);
  return text;
}
