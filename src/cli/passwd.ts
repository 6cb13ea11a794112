/** Implements `--passwd list|add|delete|scope`, which shows or changes a password file. */
import { dirname } from "node:path/posix";
import { hashPassword, readHash, writeHash } from "../passwords/hash.ts";
import { removeUser, setHash, setScope } from "../passwords/edit.ts";
import { readLine } from "../passwords/lines.ts";
import { ALL, readScopes } from "../auth/scopes.ts";
import { exactTextOf, NOT_TEXT } from "../platform/text/file_text.ts";
import { visible } from "../platform/text/visible.ts";
import { reason } from "../config/walk.ts";
import { ifThere, overwriteFile, readNamedFile, replaceFile } from "../platform/files.ts";
import { isVersionKept, setWaitingScopes } from "../server/upgrade_notes/kept_version.ts";
import type { PasswdCommand } from "./passwd_arguments.ts";
import type { CommandStreams } from "./streams.ts";

const DONE = 0;
const REFUSED = 1;

/** An existing file keeps its mode and owner. */
const NEW_FILE_MODE = 0o600;
/**
 * For a file that root creates in a setgid directory. The Debian package sets up such a directory,
 * so that the broker's group can read the file.
 */
const SERVICE_FILE_MODE = 0o640;
const SET_GROUP_ID = 0o2000;

const NEEDS_RELOAD = "note: a running broker applies this change only when you reload it, " +
  "with systemctl reload saguin or SIGHUP\n";

/** @param isTerminal true if a person reads standard error, and not a script */
export async function passwd(
  command: PasswdCommand,
  on: CommandStreams,
  isTerminal = false,
): Promise<number> {
  try {
    const before = readText(command.file);
    if (before === undefined && command.verb !== "add") {
      return refuse(on, command, "there is no such file");
    }
    if (command.verb === "list") return listUsers(before ?? "", command, on);
    const edited = await edit(before ?? "", command, on);
    if ("fault" in edited) return refuse(on, command, edited.fault);
    const fitting = isVersionKept() ? forKeptVersion(edited.text, command, on) : edited;
    if ("fault" in fitting) return refuse(on, command, fitting.fault);
    writePasswordFile(command.file, fitting.text);
    // No running broker uses a file that did not exist.
    if (isTerminal && before !== undefined) on.stderr(NEEDS_RELOAD);
    return DONE;
  } catch (error) {
    if (!(error instanceof Error) || !(error.name in Deno.errors)) throw error;
    return refuse(on, command, reason(error));
  }
}

/**
 * The package's kept executable would not start with the scope `all`, but gives the same rights to an
 * operator without scopes. So that scope waits for the end of the upgrade.
 */
function forKeptVersion(text: string, command: PasswdCommand, on: CommandStreams) {
  if (command.verb !== "scope" && command.verb !== "delete") return { text };
  const { file, user } = command;
  if (command.verb === "delete" || !command.routes.split(",").includes(ALL)) {
    setWaitingScopes(file, user, undefined);
    return { text };
  }
  if (Deno.uid() !== 0) {
    return { fault: `until the upgrade is finished, the scope ${ALL} takes sudo` };
  }
  setWaitingScopes(file, user, command.routes);
  on.stderr("note: sudo saguin-setup writes this scope when it finishes the upgrade\n");
  return setScope(text, user, undefined);
}

function refuse(on: CommandStreams, { file }: PasswdCommand, says: string): number {
  on.stderr(`saguin: ${visible(file)}: ${says}\n`);
  return REFUSED;
}

function listUsers(text: string, command: PasswdCommand, on: CommandStreams): number {
  let code = DONE;
  for (const [at, written] of text.split("\n").entries()) {
    const line = readLine(written);
    if (line === undefined) continue;
    if (line === "no colon") {
      code = refuse(on, command, `line ${at + 1} has no colon after the user name`);
      continue;
    }
    on.stdout(
      visible(line.user) + (line.scope === undefined ? "" : `\t${visible(line.scope)}`) + "\n",
    );
    const hash = readHash(line.hash);
    if ("fault" in hash) code = refuse(on, command, `line ${at + 1} ${hash.fault}`);
  }
  return code;
}

async function edit(text: string, command: PasswdCommand, on: CommandStreams) {
  switch (command.verb) {
    case "list":
      return { text };
    case "add": {
      const named = setHash(text, command.user, "");
      if ("fault" in named) return named;
      const password = command.password ?? await ask(on);
      if (typeof password !== "string") return password;
      if (password === "") return { fault: "an empty password is no password; nothing is changed" };
      const hash = await hashPassword(new TextEncoder().encode(password));
      return setHash(text, command.user, writeHash(hash));
    }
    case "delete":
      return removeUser(text, command.user);
    case "scope": {
      const { routes } = command;
      const scopes = readScopes(routes);
      if ("fault" in scopes) return { fault: `the new list ${scopes.fault}` };
      return setScope(text, command.user, routes);
    }
  }
}

async function ask({ input }: CommandStreams): Promise<string | { readonly fault: string }> {
  const typed = await input.secrets(["Password: ", "The same again: "]);
  if (typed === undefined) {
    return { fault: "no password was given, or not a second time; nothing is changed" };
  }
  const [first, second = first] = typed;
  if (first === second) return first;
  return { fault: "the two passwords differ; nothing is changed" };
}

/** Returns undefined if the file does not exist. */
function readText(path: string): string | undefined {
  const bytes = ifThere(() => readNamedFile(path));
  if (bytes === undefined) return undefined;
  const text = exactTextOf(bytes);
  if (text === undefined) throw new Deno.errors.InvalidData(`it ${NOT_TEXT}`);
  return text;
}

/**
 * Replaces the file atomically, so that a broker that reloads at the same time reads either the old
 * or the new version. A file that cannot be replaced, such as a bind mount, is overwritten.
 */
export function writePasswordFile(path: string, text: string): void {
  const bytes = new TextEncoder().encode(text);
  let real: string;
  try {
    real = Deno.realPathSync(path);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    replaceFile(path, bytes, NEW_FILE_MODE, (beside) => {
      const inheritsGroup = ((Deno.statSync(dirname(path)).mode ?? 0) & SET_GROUP_ID) !== 0;
      if (inheritsGroup && Deno.uid() === 0) Deno.chmodSync(beside, SERVICE_FILE_MODE);
    });
    return;
  }
  const { mode, uid, gid } = Deno.statSync(real);
  try {
    replaceFile(real, bytes, NEW_FILE_MODE, (beside) => {
      if (uid !== null && gid !== null) Deno.chownSync(beside, uid, gid);
      if (mode !== null) Deno.chmodSync(beside, mode & 0o7777);
    });
  } catch (error) {
    // A mount cannot be renamed over (EBUSY), and in a container the folder around it is often
    // read-only (EROFS) or belongs to root.
    const fixed = error instanceof Deno.errors.PermissionDenied ||
      /\(os error (16|30)\)/.test(String(error));
    if (!fixed) throw error;
    overwriteFile(real, bytes);
  }
}
