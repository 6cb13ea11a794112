import { Buffer } from "node:buffer";
import { NOT_CHECKED, type PasswordChecker } from "./password_checker.ts";
import type { PasswordFile } from "./password_file.ts";
import { hasControlCharacter } from "../passwords/lines.ts";
import type { Identity, LoginSourceName } from "./source.ts";

export interface ListenerAccess {
  /** Undefined if the listener has no password file. */
  readonly passwords: PasswordFile | undefined;
  readonly allowAnonymous: boolean;
  readonly admitsNobody?: boolean;
  /** The sources that are asked about a name that the password file does not have, in order. */
  readonly loginSources?: readonly LoginSourceName[];
  /** If true, the name in a client certificate is not used as the user name. */
  readonly ignoresProvedName?: boolean;
}

export interface Claimed {
  /**
   * The user name from a verified client certificate or from a trusted proxy. It is known before
   * the client sends CONNECT.
   */
  readonly proved: string | undefined;
  readonly user: string | undefined;
  /** The CONNECT's Password. It may be a view into a read buffer. */
  readonly password: Uint8Array | undefined;
  readonly clientId?: string;
  /** True if the listener replaces the client id with the user name. */
  readonly clientIdFromUser?: boolean;
  /** The peer's address, as the log shows it. */
  readonly address?: string;
}

/**
 * The result of a login: the user name, or a refusal. `user` is empty for an anonymous client, even
 * if it sent a name.
 *
 * The refusals are:
 *
 * - `bad credentials`: an MQTT client gets reason code `0x86`
 * - `server busy`: an MQTT client gets reason code `0x89`
 * - `unavailable`: a login source cannot decide now; an MQTT client gets reason code `0x88`
 * - `gone`: the client has disconnected and gets no reply
 *
 * `cause` gives details for the log. It must never be sent to the client.
 */
export type Identification =
  | Identity
  | {
    readonly refused: "bad credentials" | "server busy" | "unavailable" | "gone";
    readonly cause: string;
  };

/** Asks a listener's login sources. Returns undefined if none of them knows the name. */
type AskSources = (
  user: string,
  password: Uint8Array,
) => Promise<Identification | undefined>;

/**
 * Authenticates a client. If a client certificate or a trusted proxy supplies the user name, the
 * password file is not consulted.
 */
export async function identify(
  claimed: Claimed,
  listener: ListenerAccess,
  checker: PasswordChecker,
  gone?: () => boolean,
  ask?: AskSources,
): Promise<Identification> {
  const { user } = claimed;
  let { password } = claimed;
  const proved = provedName(claimed, listener);
  const name = proved ?? user;
  if (name !== undefined && hasControlCharacter(name)) {
    return badCredentials("the name holds a control character");
  }
  if (proved !== undefined) return { user: proved };
  if (listener.admitsNobody) {
    return badCredentials("the listener has neither logins nor allow_anonymous: true");
  }
  const { passwords, allowAnonymous } = listener;
  // A device whose login fields are left blank sends them empty.
  const isBlank = allowAnonymous && user === "" && !password?.length;
  if (ask !== undefined && (user === undefined || !passwords?.credentials.has(user))) {
    // The read buffer is reused while the sources work.
    password = password && new Uint8Array(password);
    const answer = await ask(user ?? "", password ?? new Uint8Array());
    const isDenied = answer === undefined ||
      "refused" in answer && answer.refused === "bad credentials";
    if (isBlank && isDenied) return ANONYMOUS;
    if (answer !== undefined) return answer;
    // With a password file, the check below makes an unknown name take as long as a known one.
    if (user !== undefined && passwords === undefined) return badCredentials("no such user");
  }
  if (user === undefined || isBlank) {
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
      return { refused: "server busy", cause: NOT_CHECKED.busy };
    case "no memory":
      return { refused: "server busy", cause: NOT_CHECKED["no memory"] };
    case "gone":
      return { refused: "gone", cause: NOT_CHECKED.gone };
  }
}

export function provedName({ proved }: Claimed, listener: ListenerAccess): string | undefined {
  return listener.ignoresProvedName ? undefined : proved;
}

const ANONYMOUS: Identification = { user: "" };

/** Returns true if nothing has checked the client. A back end may admit one that has no name. */
export function isAnonymous({ user, source }: Pick<Identity, "user" | "source">): boolean {
  return user === "" && source === undefined;
}

/**
 * Returns a text that is equal for two logins only if they are of one user. The issuer of tokens and
 * a back end each choose their own names. Password files, run-time users and certificates share theirs.
 */
export function accountOf({ user, source }: Pick<Identity, "user" | "source">): string {
  // No user name holds a control character.
  return source === undefined || source === "users" ? user : `${user}\n${source}`;
}

export function badCredentials(cause: string): Identification {
  return { refused: "bad credentials", cause };
}

/** Returns true if the text is a JSON Web Token, with or without `Bearer` before it. */
export function holdsToken(text: string): boolean {
  const [, header = ""] = /^(?:Bearer +)?([\w-]+)\.[\w-]+\.[\w-]*$/i.exec(text.trim()) ?? [];
  return Buffer.from(header, "base64url").includes('"alg"');
}

/** Returns the cause of a refusal if the client has a token, but sent it in the wrong way. */
export function misplacedToken(user = "", password?: Uint8Array): string | undefined {
  const text = new TextDecoder().decode(password);
  if (holdsToken(text)) {
    return /^\s*Bearer /i.test(text) ? "send the token as the password without Bearer" : undefined;
  }
  return holdsToken(user) ? "the user name is a token, which belongs in the password" : undefined;
}
