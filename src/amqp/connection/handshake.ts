import type { Timers } from "../../platform/time/timers.ts";
import { VERSION } from "../../version.ts";
import {
  type Access,
  type Capabilities,
  capabilitiesOf,
  clientName,
  credentialsOf,
  type LoginOutcome,
  mechanismsFor,
  NO_CAPABILITIES,
} from "./login.ts";
import { type AmqpRefusal, isRefusal, refuse, Reply } from "../reply.ts";
import { agree, serverProperties, type TuneOffer } from "./tuning.ts";
import { WireFault } from "../wire/fault.ts";
import type { Arguments, Method, MethodName, MethodOf } from "../wire/methods.ts";
import { encodeText } from "../wire/text.ts";
import { EMPTY_TABLE } from "../wire/table.ts";
import { isOwn, userOf } from "../owner.ts";

/**
 * After a wrong password, the broker waits this long before it closes the socket of a client
 * without `authentication_failure_close`.
 */
const WRONG_PASSWORD_MS = 1_000;

/** Clients take 403 for a wrong password and give up, but connect again after 320. */
const LOGIN_UNDECIDED = refuse(
  Reply.ConnectionForced,
  "the login cannot be checked now; try again",
);

function isUndecided(outcome: LoginOutcome): boolean {
  return !outcome.admitted && (outcome.why === "busy" || outcome.why === "unavailable");
}

export interface HandshakeEvents {
  write<N extends MethodName>(name: N, args: Arguments<N>): void;
  raise(refusal: AmqpRefusal, method: MethodName): void;
  cut(): void;
  /** True once the connection has opened or has begun to close. */
  readonly over: boolean;
  tuned(tuned: TuneOffer): void;
  refusedLogin(user: string, why: string, detail: string, cause?: string): void;
  enter(vhost: string): AmqpRefusal | undefined;
  opened(): void;
}

interface HandshakeOptions {
  readonly access: Access;
  readonly offer: TuneOffer;
  /** The user name from the client's verified certificate, if any. */
  readonly proved: string | undefined;
  readonly timers: Timers;
}

/**
 * The opening handshake of an AMQP connection (AMQP 0-9-1, section 4.1). A method that arrives out
 * of order causes error 504.
 *
 * ```
 * The client sends       The broker answers
 * protocol header        connection.start
 * connection.start-ok    connection.tune, after checking the login
 * connection.tune-ok     nothing
 * connection.open        connection.open-ok
 * ```
 */
export class Handshake {
  #state: "header" | "starting" | "login" | "refusing" | "tuning" | "opening" = "header";
  /** The login as an owner's text. */
  user = "";
  #renewable = false;
  /** The user name that the client sent. It is set even if the listener does not check it. */
  givenUser = "";
  /** The connection name or product name from the client's properties. */
  name = "";
  clientProperties = EMPTY_TABLE;
  capabilities: Capabilities = NO_CAPABILITIES;

  constructor(
    private readonly options: HandshakeOptions,
    private readonly events: HandshakeEvents,
  ) {}

  get #certified(): boolean {
    return this.options.proved !== undefined && !this.options.access.ignoresProvedName;
  }

  /** Sends connection.start. Call it after a valid protocol header. */
  greet(): void {
    this.#state = "starting";
    this.events.write("connection.start", {
      versionMajor: 0,
      versionMinor: 9,
      serverProperties: serverProperties(VERSION),
      mechanisms: encodeText(mechanismsFor(this.#certified).join(" ")),
      locales: encodeText("en_US"),
    });
  }

  /** If this returns a promise, no frame may be decoded until it settles. */
  method(method: Method): Promise<void> | undefined {
    const { method: name } = method;
    if (name === "connection.start-ok" && this.#state === "starting") return this.#logIn(method);
    if (name === "connection.tune-ok" && this.#state === "tuning") this.#tune(method);
    else if (name === "connection.open" && this.#state === "opening") this.#open(method);
    else this.outOfOrder(name);
    return undefined;
  }

  /**
   * Ends an unfinished handshake. A client that waits for its login is told to try again, because it
   * would take a silent close for a wrong password.
   */
  abandon(): void {
    if (this.#state === "login") this.events.raise(LOGIN_UNDECIDED, "connection.start-ok");
    else this.events.cut();
  }

  outOfOrder(what: string): never {
    throw new WireFault(Reply.ChannelError, `${what} in state ${this.#state} of the handshake`);
  }

  async #logIn(method: MethodOf<"connection.start-ok">): Promise<void> {
    const { options, events } = this;
    this.#state = "login";
    this.capabilities = capabilitiesOf(method.clientProperties);
    this.clientProperties = method.clientProperties;
    this.name = clientName(method.clientProperties);
    const credentials = credentialsOf(method, this.#certified);
    if (isRefusal(credentials)) return events.raise(credentials, method.method);
    const outcome = await options.access.login(
      { ...credentials, proved: options.proved },
      () => events.over,
    );
    if (events.over) return;
    if (outcome.admitted) {
      this.user = outcome.user;
      this.#renewable = outcome.renewable === true;
      this.givenUser = credentials.user;
      this.#state = "tuning";
      const { channelMax, frameMax, heartbeat } = options.offer;
      return events.write("connection.tune", { channelMax, frameMax, heartbeat });
    }
    this.#state = "refusing";
    const user = method.mechanism === "EXTERNAL"
      ? options.proved!
      : outcome.shownUser ?? credentials.user;
    const detail = outcome.why === "wrong"
      ? `login refused for user '${user}'`
      : outcome.why === "denied"
      ? `user '${user}' may not connect to AMQP`
      : LOGIN_UNDECIDED.detail;
    events.refusedLogin(user, outcome.why, detail, outcome.cause);
    if (outcome.why === "wrong" && !this.capabilities.authenticationFailureClose) {
      await new Promise<void>((resolve) => options.timers.after(WRONG_PASSWORD_MS, resolve));
      return events.cut();
    }
    const code = isUndecided(outcome) ? Reply.ConnectionForced : Reply.AccessRefused;
    events.raise(refuse(code, detail), method.method);
  }

  /** Handles connection.update-secret. A login that cannot expire is left as it is. */
  async renew(secret: Uint8Array, gone: () => boolean): Promise<AmqpRefusal | undefined> {
    if (!this.#renewable) return undefined;
    const password = new Uint8Array(secret);
    const outcome = await this.options.access.login({ user: this.givenUser, password }, gone);
    if (gone()) return undefined;
    const user = userOf(this.user);
    if (outcome.admitted && isOwn(this.user, outcome.user)) {
      this.user = outcome.user;
      return undefined;
    }
    const undecided = isUndecided(outcome);
    const detail = undecided
      ? "the new secret cannot be checked now; try again"
      : `the new secret is refused for user '${user}'`;
    if (outcome.admitted) this.events.refusedLogin(user, "wrong", detail, "it is of another user");
    else this.events.refusedLogin(user, outcome.why, detail, outcome.cause);
    return refuse(undecided ? Reply.ConnectionForced : Reply.NotAllowed, detail);
  }

  #tune(method: MethodOf<"connection.tune-ok">): void {
    const tuned = agree(this.options.offer, method);
    if (isRefusal(tuned)) return this.events.raise(tuned, method.method);
    this.#state = "opening";
    this.events.tuned(tuned);
  }

  #open({ method, virtualHost }: MethodOf<"connection.open">): void {
    const refusal = this.events.enter(virtualHost);
    if (refusal !== undefined) return this.events.raise(refusal, method);
    this.events.write("connection.open-ok", {});
    this.events.opened();
  }
}
