import { createHmac, randomBytes } from "node:crypto";
import { utf8Text } from "../../platform/text/decoding.ts";
import type { SourceContext } from "../source.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { LoginBackEndConfiguration } from "../../config/resolve/login_back_end.ts";
import type { Problem } from "../../platform/problem.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import type { ClientTls } from "../../platform/tls/client_files.ts";
import type { PreparedReload } from "../../config/prepared_reload.ts";
import { NarrowingLog, rightsFor } from "../acl/login_topics.ts";
import type { Lapse } from "../login.ts";
import type { Identity, LoginAttempt, LoginSource, SourceAnswer, SourceHost } from "../source.ts";
import { AnswerCache, lifetimeMs } from "./answer_cache.ts";
import { AskedRules } from "./asked_rules.ts";
import { BackEnd, readBackEndTls } from "./back_end.ts";
import { emqxRequest, emqxVerdict, type LoginVerdict } from "./emqx.ts";
import { BackEndFailure, type BackEndRequest, type Endpoint } from "./endpoint.ts";
import { goAuthRequest, goAuthVerdict } from "./go_auth.ts";
import { BackEndMetrics } from "./metrics.ts";
import { Superusers } from "./superusers.ts";
import { TopicAnswers } from "./topic_answers.ts";

const RIGHTS_CHANGED: Lapse = {
  why: "the dialect or the addresses of the login back end were changed",
  userRemains: true,
};

const NO_SUPERUSER: Lapse = {
  why: "the login back end says that the user is no longer a superuser",
  userRemains: true,
};

export class BackEndSource implements LoginSource {
  readonly #context: SourceContext;
  readonly #metrics = new BackEndMetrics();
  readonly #cache: AnswerCache<LoginVerdict>;
  readonly #topics: TopicAnswers;
  readonly #superusers: Superusers;
  readonly #asking = new Map<string, Promise<LoginVerdict>>();
  /** The key of the digests under which answers are kept. It never leaves the process. */
  #digestKey = randomBytes(32);
  #backEnd: BackEnd;
  /** The addresses from before a reload, while they finish their requests. */
  #retired: Endpoint[] = [];
  #waitingLogins = 0;
  #hits = 0;
  readonly #narrowings = new NarrowingLog(
    "http",
    (log, user) => log.warn("rules of the login back end with qos or retain grant less", { user }),
  );

  readonly families = this.#metrics.families(() => ({
    endpoints: this.#backEnd.endpoints,
    cached: this.#cache.size + this.#topics.cache.size,
    hits: this.#hits + this.#topics.hits,
  }));

  constructor(private readonly host: SourceHost) {
    const configuration = host.configuration.auth!.http!;
    this.#context = host.context;
    this.#backEnd = this.#open(configuration, readBackEndTls(configuration));
    this.#cache = new AnswerCache(this.#context.clock);
    this.#topics = new TopicAnswers(this.#context, () => this.#backEnd);
    this.#superusers = new Superusers(host, {
      everyMs: () => this.#backEnd.configuration.aclCacheTimeMs,
      ask: (user) => this.#isStillSuperuser(user),
    });
    host.access.withQuestions = (file, user, clientId) =>
      hasWildcard(user, clientId) ? file : new AskedRules(file, { user, clientId }, this.#topics);
    this.#report();
  }

  #open(configuration: LoginBackEndConfiguration, tls: ClientTls): BackEnd {
    return new BackEnd(configuration, tls, this.#context, this.#metrics.count);
  }

  #report(): void {
    const { login, configuration: { dialect } } = this.#backEnd;
    this.#context.log.info("login back end", { dialect, url: login.address });
  }

  /** mosquitto-go-auth never passes such a client on, so its back ends need not expect one. */
  get takesNameless(): boolean {
    return this.#backEnd.configuration.dialect === "emqx";
  }

  async check(attempt: LoginAttempt): Promise<SourceAnswer> {
    const backEnd = this.#backEnd;
    const password = utf8Text(attempt.password);
    if (password === undefined) {
      return { answer: "refuse", cause: "the back end takes only passwords in UTF-8" };
    }
    // A waiting login counts as a connection, so half of the places stay free for other clients.
    const full = this.#waitingLogins >= this.#context.limits.maxConnections / 2;
    this.#waitingLogins++;
    try {
      return backEnd.configuration.dialect === "emqx"
        ? await this.#askEmqx(backEnd, attempt, password, full)
        : await this.#askGoAuth(backEnd, attempt, password, full);
    } catch (error) {
      if (!(error instanceof BackEndFailure)) throw error;
      return { answer: "unavailable", cause: error.message };
    } finally {
      this.#waitingLogins--;
    }
  }

  async #askEmqx(
    { configuration, login }: BackEnd,
    attempt: LoginAttempt,
    password: string,
    full: boolean,
  ): Promise<SourceAnswer> {
    const { user, clientId = "", address, listener, proved = "" } = attempt;
    const [, peerhost = "", peerport = ""] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
    const values = {
      username: user,
      password,
      clientid: clientId,
      peerhost,
      peerport,
      listener,
      cert_common_name: proved,
    };
    const request = emqxRequest(configuration, values);
    if (request === undefined) {
      return {
        answer: "refuse",
        cause: "a header or the path of the back end cannot carry the client's text",
      };
    }
    const verdict = await this.#verdict(login, request, emqxVerdict, full);
    if (verdict.ignored) return { answer: "unknown" };
    if (!verdict.allowed) return refusalOf(verdict);
    const granted = verdict.acl && rightsFor(verdict.acl, attempt);
    if (granted) this.#narrowings.report(this.#context.log, user, granted);
    const { rights = granted?.rights, expiresAt } = verdict;
    return { answer: "admit", rights, expiresAt, mark: markOf(configuration) };
  }

  async #askGoAuth(
    { configuration, login, superuser, acl }: BackEnd,
    { user: username, clientId: clientid = "", protocol }: LoginAttempt,
    password: string,
    full: boolean,
  ): Promise<SourceAnswer> {
    // go-auth refuses such a client itself, so its back ends need not expect one.
    if (password === "") return { answer: "refuse", cause: "no password was offered" };
    const ask = (endpoint: Endpoint, fields: Record<string, string>) => {
      const request = goAuthRequest(configuration, fields);
      const read: ReadVerdict = (answer) => goAuthVerdict(configuration, answer);
      return this.#verdict(endpoint, request, read, full);
    };
    const verdict = await ask(login, { username, password, clientid });
    if (!verdict.allowed) return refusalOf(verdict);
    const admitted = { answer: "admit", mark: markOf(configuration) } as const;
    if (superuser !== undefined && (await ask(superuser, { username })).allowed) {
      this.#superusers.admitted(username, protocol);
      return { ...admitted, rights: { superuser: true } };
    }
    if (acl === undefined) return admitted;
    if (protocol !== "amqp") {
      if (hasWildcard(username, clientid)) {
        this.#context.log.warn("acl_url is not asked about a name or client id with + or #", {
          user: username,
          client: clientid,
        });
      }
      return { ...admitted, rights: { asks: true } };
    }
    if (this.host.access.acl?.rules(username, undefined).mayConnectAmqp) return admitted;
    this.#context.log.warn("acl_url of the login back end grants no AMQP", {
      user: username,
      hint: "make the user a superuser, or grant it AMQP in acl_file",
    });
    return { answer: "refuse", cause: "acl_url grants no AMQP" };
  }

  /** Asks whatever the cache says, and replaces its answer. Resolves to undefined on a failure. */
  async #isStillSuperuser(username: string): Promise<boolean | undefined> {
    const { configuration, superuser } = this.#backEnd;
    if (superuser === undefined) return false;
    const request = goAuthRequest(configuration, { username });
    const key = this.#keyOf(superuser, request);
    try {
      const verdict = await superuser.ask(request, (it) => goAuthVerdict(configuration, it));
      return this.#remember(key, verdict, true).allowed;
    } catch (error) {
      if (!(error instanceof BackEndFailure)) throw error;
    }
  }

  #keyOf(endpoint: Endpoint, request: BackEndRequest): string {
    return createHmac("sha256", this.#digestKey)
      .update(JSON.stringify([endpoint.options.question, request])).digest("base64");
  }

  /**
   * Returns the remembered answer to a request, or asks for it. Equal requests are sent once.
   * @param full true if no further login may wait
   * @throws BackEndFailure
   */
  #verdict(
    endpoint: Endpoint,
    request: BackEndRequest,
    read: ReadVerdict,
    full: boolean,
  ): LoginVerdict | Promise<LoginVerdict> {
    const key = this.#keyOf(endpoint, request);
    const known = this.#cache.get(key);
    if (known !== undefined) {
      this.#hits++;
      return known;
    }
    if (full) throw endpoint.busy("half of limits.max_connections already wait for it");
    return this.#asking.getOrInsertComputed(key, () =>
      endpoint.ask(request, read)
        .then((verdict) => this.#remember(key, verdict, endpoint.options.question === "superuser"))
        .finally(() => this.#asking.delete(key)));
  }

  /** @param refusesNobody true if a no only withholds further rights, and so is kept like a yes */
  #remember(key: string, verdict: LoginVerdict, refusesNobody: boolean): LoginVerdict {
    const { cacheTimeMs, cacheJitterMs } = this.#backEnd.configuration;
    if (cacheTimeMs === undefined) return verdict;
    const { allowed, expiresAt = Infinity, acl } = verdict;
    const forMs = Math.min(
      lifetimeMs(allowed || refusesNobody, cacheTimeMs, cacheJitterMs),
      expiresAt - toMilliseconds(this.#context.clock.wall()),
    );
    this.#cache.set(key, verdict, forMs, 4 * JSON.stringify(acl ?? "").length);
    return verdict;
  }

  lapse({ user, passwordMark, rights }: Identity): Lapse | undefined {
    // A session that was moved here from another broker has no mark.
    const same = passwordMark === undefined || passwordMark === markOf(this.#backEnd.configuration);
    if (!same) return RIGHTS_CHANGED;
    const { superuser } = this.#backEnd;
    return superuser && rights?.superuser && this.#superusers.isFormer(user)
      ? NO_SUPERUSER
      : undefined;
  }

  /** A reload forgets every answer, so that an operator can make a change count at once. */
  reread(next: Configuration): PreparedReload {
    const configuration = next.auth!.http!;
    const tls = readBackEndTls(configuration);
    return {
      apply: () => {
        this.#retired = [...this.#retired, ...this.#backEnd.endpoints].filter((each) =>
          !each.closed
        );
        for (const endpoint of this.#retired) endpoint.retire();
        this.#backEnd = this.#open(configuration, tls);
        // Answers that are still on their way are kept under the old key, where nobody looks.
        this.#digestKey = randomBytes(32);
        this.#cache.clear();
        this.#topics.cache.clear();
        this.#narrowings.forget();
        this.#superusers.reschedule();
      },
      report: () => this.#report(),
    };
  }

  problems(): Problem[] {
    return this.#backEnd.endpoints.flatMap(({ failure, address, options: { question } }) => {
      if (failure === undefined) return [];
      const effect = question === "acl"
        ? "Its users' publishes are refused and their messages wait."
        : "Its users cannot log in.";
      const text = `The login back end at ${address} gave no answer: ${failure}. ${effect}`;
      return [{ kind: "login_back_end", severity: "critical", subject: "", text } as const];
    });
  }

  close(): void {
    for (const endpoint of [...this.#retired, ...this.#backEnd.endpoints]) endpoint.close();
    this.#superusers.close();
    this.#cache.close();
    this.#topics.cache.close();
  }
}

type ReadVerdict = typeof emqxVerdict;

function refusalOf({ status, unclear }: LoginVerdict): SourceAnswer {
  if (unclear) {
    const cause = "the body of the login back end's answer is no yes; " +
      "if its status alone decides, write response: status in broker.auth.http";
    return { answer: "refuse", cause };
  }
  const how = status === undefined ? "" : `, with status ${status}`;
  return { answer: "refuse", cause: `the login back end said no${how}` };
}

/**
 * A back end may put a user name or a client id into a topic filter, where `+` and `#` would match
 * the topics of others. mosquitto never asks a plugin about such a client, so back ends rely on that.
 */
function hasWildcard(user: string, clientId: string): boolean {
  return /[+#]/.test(user + clientId);
}

/** Names the settings that decide which rights a login carries. Its other settings may change. */
function markOf({ dialect, superuserUrl, aclUrl }: LoginBackEndConfiguration): string {
  return [dialect, superuserUrl && "superuser", aclUrl && "acl"].filter(Boolean).join(" ");
}
