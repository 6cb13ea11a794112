/** Authenticates a client. This happens once, at its CONNECT. */
import type { PasswordChecker } from "./password_checker.ts";
import type { PasswordFile } from "./password_file.ts";
import { hasControlCharacter } from "./password_lines.ts";

/** The login settings of one listener. */
export interface ListenerAccess {
  /** The listener's password file, or undefined if it has none. */
  readonly passwords: PasswordFile | undefined;
  readonly allowAnonymous: boolean;
  /**
   * If true, a certificate only admits the connection, and its name is not used as the user name.
   */
  readonly ignoresProvedName?: boolean;
}

/** The credentials that a connection presents. */
export interface Claimed {
  /**
   * The name from a verified client certificate or from the proxy, which is known before the
   * CONNECT.
   */
  readonly proved: string | undefined;
  /** The CONNECT's User Name. */
  readonly user: string | undefined;
  /** The CONNECT's Password. It may be a view into a read buffer. */
  readonly password: Uint8Array | undefined;
}

/**
 * The result of a login. `user` is empty for an anonymous client, whatever name it sent. Of the
 * refusals, `bad credentials` is answered with `0x86`, `server busy` with `0x89`, and `gone` not at
 * all. `cause` is for the log only, because it has details that the client must not learn.
 */
export type Identification =
  | { readonly user: string; readonly passwordMark?: string }
  | { readonly refused: "bad credentials" | "server busy" | "gone"; readonly cause: string };

/**
 * Authenticates a client. If a certificate or the proxy gives a name, the password file is not
 * consulted.
 */
export async function identify(
  claimed: Claimed,
  listener: ListenerAccess,
  checker: PasswordChecker,
  gone?: () => boolean,
): Promise<Identification> {
  const { user, password } = claimed;
  const proved = provedName(claimed, listener);
  const name = proved ?? user;
  if (name !== undefined && hasControlCharacter(name)) {
    return badCredentials("the name holds a control character");
  }
  if (proved !== undefined) return { user: proved };
  const { passwords, allowAnonymous } = listener;
  if (user === undefined) {
    return allowAnonymous ? ANONYMOUS : badCredentials("no user name was offered");
  }
  if (passwords === undefined) {
    return allowAnonymous
      ? ANONYMOUS
      : badCredentials("this listener takes certificates, not passwords");
  }
  if (password === undefined) return badCredentials("no password was offered");
  switch (await checker.check(passwords, user, password, gone)) {
    case "right":
      return { user };
    case "wrong":
      return badCredentials("the password is wrong");
    case "unknown":
      return badCredentials("no such user");
    case "busy":
      return { refused: "server busy", cause: "too many passwords wait to be checked" };
    case "gone":
      return { refused: "gone", cause: "the client left before its password was checked" };
  }
}

/**
 * Returns the name from the certificate or the proxy, if this listener accepts it instead of a
 * password.
 */
export function provedName({ proved }: Claimed, listener: ListenerAccess): string | undefined {
  return listener.ignoresProvedName ? undefined : proved;
}

const ANONYMOUS: Identification = { user: "" };

function badCredentials(cause: string): Identification {
  return { refused: "bad credentials", cause };
}
