/**
 * Adds, changes or removes one user in a password file. All other lines stay unchanged, including
 * comments and blank lines. Error messages are whole sentences and never contain any part of a
 * hash.
 */
import { quoted } from "../platform/text/visible.ts";
import { type PasswordLine, readLine, userNameFault, writeLine } from "./lines.ts";

export type Edited = { readonly text: string } | { readonly fault: string };

interface Found {
  /** The index of the line, counted from 0. */
  readonly at: number;
  readonly line: PasswordLine;
}

export function setHash(text: string, user: string, hash: string): Edited {
  const fault = userNameFault(user) ?? writtenNameFault(user);
  // People write `user:password` as the name.
  if (fault !== undefined) return { fault: `${quoted(user.replace(/:.+/s, ":***"))} ${fault}` };
  const found = linesOf(text, user);
  if (found.length > 1) return { fault: onSeveralLines(user, found) };
  if (found.length === 1) return replace(text, found[0], { ...found[0].line, hash });
  const begun = text === "" || text.endsWith("\n") ? text : `${text}\n`;
  return { text: `${begun}${writeLine({ user, hash, scope: undefined })}\n` };
}

export function removeUser(text: string, user: string): Edited {
  const found = linesOf(text, user);
  if (found.length === 0) return { fault: noSuchUser(user) };
  const gone = new Set(found.map(({ at }) => at));
  return { text: text.split("\n").filter((_, at) => !gone.has(at)).join("\n") };
}

/** If `scope` is undefined, the user is left without scopes. */
export function setScope(text: string, user: string, scope: string | undefined): Edited {
  const found = linesOf(text, user);
  if (found.length === 0) return { fault: noSuchUser(user) };
  if (found.length > 1) return { fault: onSeveralLines(user, found) };
  return replace(text, found[0], { ...found[0].line, scope });
}

function linesOf(text: string, user: string): readonly Found[] {
  const found: Found[] = [];
  for (const [at, written] of text.split("\n").entries()) {
    const line = readLine(written);
    if (typeof line === "object" && line.user === user) found.push({ at, line });
  }
  return found;
}

function replace(text: string, { at }: Found, line: PasswordLine): Edited {
  const lines = text.split("\n");
  const lineEnd = lines[at].endsWith("\r") ? "\r" : "";
  lines[at] = writeLine(line) + lineEnd;
  return { text: lines.join("\n") };
}

/** These rules are stricter than those for names in client certificates. */
function writtenNameFault(user: string): string | undefined {
  if (user.includes(":")) return "holds a colon, which ends the name in this file";
  if (user.startsWith("#")) return "begins with #, which makes the line a comment";
  if (/^ | $/.test(user)) return "begins or ends with a blank, which is cut off on reading";
  return user.isWellFormed() ? undefined : "holds half of a character";
}

function noSuchUser(user: string): string {
  return `${quoted(user)} is no user of the file`;
}

function onSeveralLines(user: string, found: readonly Found[]): string {
  const lines = found.map(({ at }) => at + 1).join(" and ");
  return `${quoted(user)} is on the lines ${lines}; delete the user first`;
}
