/** A password file is read whole when the broker starts and on a reload, and at no other time. */
import type { Findings } from "../config/yaml/finding.ts";
import { readHash } from "../passwords/hash.ts";
import { type PasswordLine, readLine, userNameFault } from "../passwords/lines.ts";
import { memoryToCheckText } from "../passwords/plugin_hashes.ts";
import { exactTextOf, NOT_TEXT } from "../platform/text/file_text.ts";
import { readScopes } from "./scopes.ts";
import { atOnce, type Steps } from "../platform/async/steps.ts";

/** The size limit for a password file, which is enough for about 200,000 users. */
export const LARGEST_PASSWORD_FILE_BYTES = 32 * 1024 * 1024;

/**
 * The maximum number of errors reported for one file. A file of the wrong kind has an error on
 * every line.
 */
const MOST_FAULTS = 20;

export type PasswordFileKind = "clients" | "operators";

export interface Credential {
  /**
   * The password hash, already validated. It is kept as text and decoded for each login, because
   * decoding is cheap compared with hashing.
   */
  readonly hash: string;
  /** The HTTP routes that an operator may use. Undefined allows only reading. */
  readonly scopes: readonly string[] | undefined;
  readonly line: number;
}

export class PasswordFile {
  constructor(
    readonly file: string,
    readonly credentials: ReadonlyMap<string, Credential>,
    /**
     * True if the file had errors. It then holds only the valid lines and must not be used for
     * logins.
     */
    readonly faulty: boolean,
    /** The memory that a check of the costliest hash takes. */
    readonly checkBytes = 0,
  ) {}

  /** The user names in file order. */
  get users(): string[] {
    return [...this.credentials.keys()];
  }
}

/** Errors are added to `findings` with their line numbers, and never contain any part of a hash. */
export function readPasswordFile(...what: Parameters<typeof readingPasswordFile>): PasswordFile {
  return atOnce(readingPasswordFile(...what));
}

/**
 * Parses a password file as a generator, so that the caller can yield to the event loop between
 * steps.
 */
export function* readingPasswordFile(
  bytes: Uint8Array,
  file: string,
  kind: PasswordFileKind,
  findings: Findings,
): Steps<PasswordFile> {
  const credentials = new Map<string, Credential>();
  const top = { file, line: 1, column: 1 };
  if (bytes.length > LARGEST_PASSWORD_FILE_BYTES) {
    const most = LARGEST_PASSWORD_FILE_BYTES / 1024 ** 2;
    findings.add(top, undefined, `is larger than ${most}MiB; is it a password file?`);
    return new PasswordFile(file, credentials, true);
  }
  const text = exactTextOf(bytes);
  if (text === undefined) {
    findings.add(top, undefined, NOT_TEXT);
    return new PasswordFile(file, credentials, true);
  }
  let faults = 0;
  let checkBytes = 0;
  const refuse = (line: number, user: string | undefined, says: string) => {
    if (++faults > MOST_FAULTS) return;
    const key = user === undefined ? undefined : "user";
    findings.add({ file, line, column: 1 }, key, says, user);
  };
  for (const [i, written] of text.split("\n").entries()) {
    yield;
    const line = i + 1;
    const read = readLine(written);
    if (read === undefined) continue;
    if (read === "no colon") {
      refuse(line, undefined, "has no colon; write user:hash, which saguin --passwd add does");
      continue;
    }
    const fault = lineFault(read, kind);
    const earlier = credentials.get(read.user);
    if (fault !== undefined) refuse(line, read.user, fault);
    else if (earlier !== undefined) {
      refuse(line, read.user, `is a user of line ${earlier.line} too; keep one of the lines`);
    } else {
      credentials.set(read.user, { hash: read.hash, scopes: read.scope?.split(","), line });
      checkBytes = Math.max(checkBytes, memoryToCheckText(read.hash));
    }
  }
  if (faults > MOST_FAULTS) {
    const says = `has ${faults - MOST_FAULTS} more lines that are wrong; is it a password file?`;
    findings.add(top, undefined, says);
  }
  return new PasswordFile(file, credentials, faults > 0, checkBytes);
}

function lineFault(line: PasswordLine, kind: PasswordFileKind): string | undefined {
  const name = userNameFault(line.user);
  if (name !== undefined) return name;
  const hash = readHash(line.hash);
  if ("fault" in hash) return hash.fault;
  if (line.scope === undefined) return undefined;
  if (kind === "clients") {
    return "has a third field, which only an operations file has; write user:hash";
  }
  const scopes = readScopes(line.scope);
  return "fault" in scopes ? scopes.fault : undefined;
}
