/** Authenticates and authorizes the requests to the operations listener. */
import { Buffer } from "node:buffer";
import { NOT_CHECKED, type PasswordChecker } from "../auth/password_checker.ts";
import type { PasswordFile } from "../auth/password_file.ts";
import { hasControlCharacter } from "../passwords/lines.ts";
import {
  ACTIONS,
  ALL,
  EXPLICIT_SCOPES,
  MESSAGES,
  scopeCovers,
  scopesAllow,
  scopesAllowChanges,
  USERS,
} from "../auth/scopes.ts";
import { ENVIRONMENT_LOGIN } from "../config/table/key.ts";
import { type RequestHead, single } from "../listeners/request_head.ts";
import { utf8Text } from "../platform/text/decoding.ts";
import { howToAddOperator } from "./open_page.ts";
import { carriesToken, LINK_USER } from "./start_link.ts";

/** The facts about a client that come from its connection, not from its request. */
export interface HttpPeer {
  readonly kind: "tcp" | "unix";
  /**
   * The client certificate that the broker or a proxy verified, or undefined if there was none.
   * `name` is undefined if the certificate contains no name.
   */
  readonly certificate: { readonly name: string | undefined } | undefined;
}

/** An authenticated user who has an entry in the password file. */
export interface Caller {
  readonly name: string;
  readonly scopes: readonly string[] | undefined;
  /** True for the operator of `SAGUIN_USER`. */
  readonly ofEnvironment?: true;
  /** If set, the caller sees these topics and no others, whatever its scopes and `actions` say. */
  readonly reads?: (topic: string) => boolean;
}

/** In a refusal, `why` is the reason to log. It never contains a password. */
export type AccessDecision =
  /**
   * `operator` holds the user's name if the user may also make changes with this request. A user
   * with the scope `all` or `everything` may. Another may only through the paths under
   * `/v1/actions` that its scopes grant.
   */
  | { readonly served: true; readonly operator?: string; readonly caller?: Caller }
  | {
    readonly served: false;
    readonly status: 400 | 401 | 403 | 503;
    readonly text: string;
    readonly why: string;
    /** Undefined for an unknown name, because it might be a password typed into the wrong field. */
    readonly user: string | undefined;
  };

/** Who may use one operations listener. */
export interface PageLogins {
  /** The current password file, or undefined if the listener has none. */
  readonly operators: PasswordFile | undefined;
  /** Returns true if the listener, where it has no password file, answers everybody. */
  readonly staysOpen: () => boolean;
  /** The token of the link that the broker printed at its start, if there is one. */
  readonly token?: string;
}

const SERVED: AccessDecision = { served: true };

/** The user of the login link that the broker prints at startup. It has all permissions. */
const LINK_CALLER: Caller = {
  name: LINK_USER,
  scopes: [ALL, ...EXPLICIT_SCOPES],
};

/**
 * The user of the login link on a listener that has a password file. There, only the file can allow
 * changes of users, because a user outlasts the token and anybody who reads the log has the token.
 */
const LINK_CALLER_BESIDE_OPERATORS: Caller = {
  name: LINK_USER,
  scopes: LINK_CALLER.scopes!.filter((scope) => scope !== USERS),
};

/**
 * A client that a certificate or a proxy authenticated needs no password entry for this path. A
 * listener without passwords always serves it.
 */
const OPEN_TO_NAMED = "/metrics";

/**
 * Every user in the password file may read these, whatever its scopes. `/` is the web page, which
 * contains no data itself, and the lists of alerts and devices keep to the scopes of their caller.
 */
const OPEN_TO_OPERATORS = [
  "/",
  "/v1/operations/me",
  "/v1/operations/alerts",
  "/v1/operations/alerts/history",
  "/v1/operations/alerts/status",
  "/v1/operations/devices",
];

/** Returns true for those who may save rules and delete data, if the listener allows changes. */
export function maySave(caller: Caller | undefined): boolean {
  return scopesAllowChanges(caller?.scopes);
}

/** Problems name topics and client ids to those who may read the refusals, which name them too. */
export function seesClients(caller: Caller | undefined): boolean {
  return scopesAllow(caller?.scopes, "/v1/operations/refused");
}

/** The overview shows the topics that a bridge holds back to those who could read them elsewhere. */
export function seesBridgeTopics(caller: Caller | undefined): boolean {
  return seesClients(caller) || scopesAllow(caller?.scopes, "/v1/operations/bridges");
}

/** This check is skipped for `/health`. */
export async function decide(
  head: RequestHead,
  path: string,
  peer: HttpPeer,
  { operators, staysOpen, token }: PageLogins,
  checker: PasswordChecker,
): Promise<AccessDecision> {
  if (token !== undefined && carriesToken(single(head, "authorization"), token)) {
    const caller = operators === undefined ? LINK_CALLER : LINK_CALLER_BESIDE_OPERATORS;
    return { served: true, operator: LINK_USER, caller };
  }
  if (operators !== undefined && head.fields.has("authorization")) {
    return await byPassword(head, path, operators, checker);
  }
  // A browser does not send the link's token with its request for the page, which has no data.
  const leadsToLink = token !== undefined && path === "/";
  if (leadsToLink && operators !== undefined) return SERVED;
  const principals = head.fields.get("x-saguin-principal") ?? [];
  if (peer.kind === "unix" && principals.length > 1) {
    return refused(400, "X-Saguin-Principal stands there more than once", undefined);
  }
  const principal = peer.kind === "unix" ? principals[0] : undefined;
  const name = peer.certificate?.name ?? fieldText(principal);
  if (name === NOT_TEXT) return refused(400, "X-Saguin-Principal is not UTF-8", undefined);
  if (name !== undefined && hasControlCharacter(name)) {
    return refused(403, "the name holds a control character", undefined);
  }
  if (name !== undefined && name !== "") return byName(name, path, operators);
  if (peer.certificate !== undefined) {
    return path === OPEN_TO_NAMED
      ? SERVED
      : refused(403, "the certificate names nobody, who may read /metrics only", undefined);
  }
  if (operators !== undefined) return refused(401, "this listener asks for a password", undefined);
  const decision = peer.kind === "tcp" ? byHost(head) : SERVED;
  if (!decision.served || path === OPEN_TO_NAMED || leadsToLink || staysOpen()) return decision;
  const why = "the page has no operators, and anonymous MQTT clients may not read #";
  return refused(403, howToAddOperator(token !== undefined), undefined, why);
}

async function byPassword(
  head: RequestHead,
  path: string,
  operators: PasswordFile,
  checker: PasswordChecker,
): Promise<AccessDecision> {
  const basic = readBasic(single(head, "authorization"));
  if (basic === undefined) return refused(401, "the credential is not HTTP Basic", undefined);
  const { user, password } = basic;
  if (hasControlCharacter(user)) {
    return refused(403, "the name holds a control character", undefined);
  }
  const verdict = await checker.check(operators, user, password);
  if (verdict === "busy" || verdict === "no memory") {
    return refused(503, "the password cannot be checked now", undefined, NOT_CHECKED[verdict]);
  }
  if (verdict !== "right") {
    // The client gets the same response in both cases.
    const known = verdict === "wrong" ? user : undefined;
    return refused(401, "the user name or the password is wrong", known, `password ${verdict}`);
  }
  return byName(user, path, operators);
}

function byName(name: string, path: string, operators: PasswordFile | undefined): AccessDecision {
  const entry = operators?.credentials.get(name);
  if (entry === undefined) {
    return path === OPEN_TO_NAMED
      ? SERVED
      : refused(403, "the name has no entry in the password file of this listener", name);
  }
  const ofEnvironment = operators!.file === ENVIRONMENT_LOGIN;
  const scopes = ofEnvironment ? [ALL] : entry.scopes;
  if (
    OPEN_TO_OPERATORS.includes(path) || scopesAllow(scopes, path) ||
    ofEnvironment && scopeCovers(MESSAGES, path)
  ) {
    const caller = { name, scopes, ...ofEnvironment && { ofEnvironment } };
    const acts = maySave(caller) || scopeCovers(ACTIONS, path);
    return { served: true, operator: acts ? name : undefined, caller };
  }
  const needed = EXPLICIT_SCOPES.find((scope) => scopeCovers(scope, path)) ??
    (scopeCovers(ACTIONS, path) ? path : undefined);
  return needed === undefined
    ? refused(403, "the scopes of this name do not reach this route", name)
    : refused(403, `this route needs the scope ${needed}, written in the password file`, name);
}

/** Without a password file, the Host must be an IP address or localhost, against DNS rebinding. */
function byHost(head: RequestHead): AccessDecision {
  const host = single(head, "host") ?? "";
  const name = host.replace(/:\d*$/, "").toLowerCase();
  const literal = name === "localhost" || /^\[[0-9a-f:.]+\]$/.test(name) || isIPv4(name);
  // HTTP/1.0 needs no Host header, and no browser uses that version.
  if (literal || (host === "" && head.version === "1.0")) return SERVED;
  return refused(
    403,
    "this listener asks nobody for a password and answers to an address or localhost only; to reach it " +
      "by name, set broker.operations.password_file",
    undefined,
    "the Host is a name",
  );
}

function isIPv4(text: string): boolean {
  return /^\d{1,3}(?:\.\d{1,3}){3}$/.test(text) && text.split(".").every((part) => +part < 256);
}

/**
 * Clients keep their passwords by realm, so RabbitMQ's tools need its realm below `/api`. The page
 * reads `/api` too, and stays in its own realm, or the browser would ask for the password again.
 */
export function challenge(head: RequestHead, path: string): readonly [string, string] {
  const isRabbitTool = path.startsWith("/api/") && single(head, "x-requested-with") !== "saguin";
  return ["WWW-Authenticate", `Basic realm="${isRabbitTool ? "RabbitMQ Management" : "saguin"}"`];
}

function refused(
  status: 400 | 401 | 403 | 503,
  text: string,
  user: string | undefined,
  why = text,
): AccessDecision {
  return { served: false, status, text, why, user };
}

/** Returns undefined for anything but HTTP Basic credentials (RFC 7617). */
function readBasic(
  field: string | undefined,
): { readonly user: string; readonly password: Uint8Array } | undefined {
  const [, text] = /^Basic +([A-Za-z0-9+/]+={0,2})$/i.exec(field ?? "") ?? [];
  if (text === undefined) return undefined;
  const bytes = Buffer.from(text, "base64");
  const colon = bytes.indexOf(0x3a);
  if (colon < 0) return undefined;
  const user = utf8Text(bytes.subarray(0, colon));
  return user === undefined ? undefined : { user, password: bytes.subarray(colon + 1) };
}

const NOT_TEXT: unique symbol = Symbol("not text");

/** `field` holds the raw bytes, one in each character. */
function fieldText(field: string | undefined): string | undefined | typeof NOT_TEXT {
  return field === undefined ? undefined : utf8Text(Buffer.from(field, "latin1")) ?? NOT_TEXT;
}
