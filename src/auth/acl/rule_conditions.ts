/** Evaluates the conditions on the client that EMQX 5.9 lets a topic rule have. */
import { Buffer } from "node:buffer";
import { isIP } from "node:net";
import { MAX_EXPRESSION_SIZE, UnsupportedExpression } from "../../platform/text/automaton.ts";
import { compilePcre } from "../../platform/text/pcre.ts";
import { isInSubnet } from "../../platform/subnet.ts";
import type { LoginAttempt } from "../source.ts";

/** The fields of a rule that EMQX's `emqx_authz_rule_raw` reads as conditions on the client. */
export const CLIENT_CONDITIONS = [
  "ipaddr",
  "clientid_re",
  "username_re",
  "listener",
  "listener_re",
  "zone",
  "zone_re",
] as const;

export type ClientCondition = typeof CLIENT_CONDITIONS[number];

/** The client of a login. `user` is the name that the login gets, which may not be the sent one. */
export type RuleClient = Pick<
  LoginAttempt,
  "user" | "clientId" | "clientIdFromUser" | "address" | "listener"
>;

/** The work that the expressions of one login may cause, in steps of the automaton. */
const MOST_STEPS = 500_000;
/** The work of compiling one character of an expression, in the same unit. */
const COMPILE_STEPS = 50;

/** The form of a listener's id in EMQX, such as `ssl:default`. */
const EMQX_LISTENER = /^(tcp|ssl|ws|wss|quic):./;

/** PCRE or some of its versions read these unlike JavaScript: `[[:<:]]`, `a{,2}` and `a{1, 2}`. */
const AMBIGUOUS = /\[:[<>]:\]|\{,|\{[\d,]* /;
const ESCAPE_OR_CLASS = /\\.|\[(?:\\.|[^\\\]])*/gs;
/** Beyond ASCII, the meaning of these depends on the character tables that PCRE was built with. */
const BY_TABLES = /\\[wWsSbB]|\(\?i\)/;

/** Evaluates conditions for one login. A result of undefined means that it cannot be known. */
export class RuleConditions {
  readonly #results = new Map<string, boolean | undefined>();
  #stepsLeft = MOST_STEPS;

  constructor(private readonly client: RuleClient) {}

  /** @param value the condition as it was written, or undefined if that was no text */
  holds(name: ClientCondition, value: string | undefined): boolean | undefined {
    if (!value) return undefined;
    const key = `${name} ${value}`;
    return this.#results.getOrInsertComputed(key, () => this.#evaluate(name, value));
  }

  #evaluate(name: ClientCondition, value: string): boolean | undefined {
    const { user, clientId, clientIdFromUser, address, listener } = this.client;
    // Nothing says which of EMQX's listeners a listener with another form of name stands for.
    const isNamedAsInEmqx = EMQX_LISTENER.test(listener);
    switch (name) {
      case "ipaddr":
        return isInNetwork(address, value);
      case "clientid_re":
        return this.#matches(value, clientIdFromUser ? user : clientId);
      case "username_re":
        return user !== "" && this.#matches(value, user);
      case "listener":
        return isNamedAsInEmqx || !EMQX_LISTENER.test(value) ? listener === value : undefined;
      case "listener_re":
        return isNamedAsInEmqx ? this.#matches(value, listener) : undefined;
      case "zone":
      case "zone_re":
        return undefined;
    }
  }

  #matches(written: string, subject: string | undefined): boolean | undefined {
    // The two dialects disagree about `$` and `.` at the end of a line.
    if (!subject || /[\n\r]/.test(subject)) return undefined;
    // EMQX matches bytes, and not characters.
    const [source, text] = [written, subject].map((it) => Buffer.from(it).toString("latin1"));
    if (source.length > MAX_EXPRESSION_SIZE || !this.#spend(COMPILE_STEPS * source.length)) {
      return undefined;
    }
    if (AMBIGUOUS.test(source) || hasAnchorInClass(source)) return undefined;
    if (/[\x80-\xff]/.test(source + text) && BY_TABLES.test(source)) return undefined;
    try {
      const expression = compilePcre(source);
      return this.#spend(expression.size * (text.length + 2)) ? expression.test(text) : undefined;
    } catch (error) {
      if (!(error instanceof SyntaxError || error instanceof UnsupportedExpression)) throw error;
      this.#spend(MAX_EXPRESSION_SIZE);
      return undefined;
    }
  }

  #spend(steps: number): boolean {
    return (this.#stepsLeft -= steps) >= 0;
  }
}

function hasAnchorInClass(source: string): boolean {
  return source.matchAll(ESCAPE_OR_CLASS).some(([part]) =>
    part[0] === "[" && /\\[ABzZ]/.test(part)
  );
}

/** @param network one address, or a network such as `10.9.0.0/16` */
function isInNetwork(address: string, network: string): boolean | undefined {
  const [, host = ""] = /^\[?([^%\]]*)(?:%.*?)?\]?:\d+$/.exec(address) ?? [];
  const [, first = "", prefix] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(network) ?? [];
  const peer = mappedAddress(host) ?? host;
  const version = isIP(first);
  const longest = version === 4 ? 32 : 128;
  const bits = Number(prefix ?? longest);
  if (version === 0 || isIP(peer) === 0 || bits > longest) return undefined;
  // Whether EMQX sees an IPv4 client as `::ffff:a.b.c.d` depends on its listener.
  if (isIP(peer) !== version && mappedAddress(first)) return undefined;
  return isInSubnet(peer, first, bits);
}

/** Returns the IPv4 address that an IPv6 address stands for, however it is written. */
function mappedAddress(address: string): string | undefined {
  const groups = /^\[::ffff:(\w+):(\w+)\]$/.exec(URL.parse(`http://[${address}]`)?.host ?? "");
  return groups?.slice(1).map((group) => parseInt(group, 16))
    .flatMap((word) => [word >> 8, word & 0xff]).join(".");
}
