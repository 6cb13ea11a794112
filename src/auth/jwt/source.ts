import { createHash } from "node:crypto";
import type { Configuration } from "../../config/configuration.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../config/walk.ts";
import type { Problem } from "../../platform/problem.ts";
import type { Family } from "../../platform/exposition.ts";
import { EARLIEST_TRUE_TIME, toMilliseconds } from "../../platform/time/clock.ts";
import { memory } from "../../platform/memory/account.ts";
import type { PreparedReload } from "../../config/prepared_reload.ts";
import type { Provider } from "../../storage/contract.ts";
import { ALGORITHMS } from "../../config/table/jwt.ts";
import { NarrowingLog } from "../acl/login_topics.ts";
import type { Lapse } from "../login.ts";
import type { Identity, LoginAttempt, LoginSource, SourceAnswer, SourceHost } from "../source.ts";
import { judgeClaims, refusal } from "./claims.ts";
import { KeyServer } from "./key_server.ts";
import {
  type JwtConfiguration,
  type JwtFiles,
  logSkippedKey,
  readJwtFiles,
  type TokenKey,
} from "./keys.ts";
import { keysFor, readToken, Signatures, type Token } from "./signatures.ts";

/** The maximum size of a token. It is that of an MQTT password. */
const MOST_TOKEN_BYTES = 65_535;

/** The maximum memory of the tokens that wait for a check. It holds 10,000 usual ones. */
const MOST_WAITING_BYTES = 32 * 1024 * 1024;
/** The tokens that wait for `jwks_url` have a limit of their own, because that server may hang. */
const MOST_FETCH_WAITING_BYTES = 8 * 1024 * 1024;
/** So many bytes may wait even at the memory limit, because a subscriber who gets in frees memory. */
const FEW_WAITING_BYTES = 256 * 1024;
/** The estimated memory of one waiting check, without its token. */
const CHECK_BYTES = 512;
const TOKEN_CHECKS = "token_checks";

/** RFC 7518 asks for a secret of 32 bytes, which is this long in base64url. */
const GOOD_SECRET_LENGTH = 43;

const KEY_REMOVED: Lapse = {
  why: "the token's key was removed, or broker.auth.jwt was changed",
  userRemains: true,
};

/** @throws Error if a key file cannot be used; StorageFailure */
export async function openJwt(host: SourceHost): Promise<LoginSource> {
  const source = new JwtSource(host);
  const prepared = source.reread(host.configuration);
  await prepared.open!();
  prepared.apply();
  prepared.report(host.context.log);
  return source;
}

class JwtSource implements LoginSource {
  readonly #signatures = new Signatures();
  readonly #logins = { admit: 0, refuse: 0, unavailable: 0 };
  readonly #fetches = { ok: 0, failed: 0 };
  readonly #narrowings = new NarrowingLog(
    "jwt",
    (log, user, rules) =>
      log.warn("a token's rules with qos or retain allow nothing, and always deny", {
        user,
        rules,
      }),
  );
  #jwt!: JwtConfiguration;
  #files!: JwtFiles;
  /** A digest of the settings that decide which tokens are admitted and what they may do. */
  #policy = "";
  #server: KeyServer | undefined;
  #waitingBytes = 0;
  #fetchWaitingBytes = 0;

  constructor(private readonly host: SourceHost) {
    memory.add({
      name: TOKEN_CHECKS,
      measure: (report) =>
        report(this.#waitingBytes + this.#fetchWaitingBytes, "broker", TOKEN_CHECKS),
    });
  }

  get #keys(): readonly TokenKey[] {
    return this.#server?.keys ?? this.#files.keys;
  }

  get #now(): number {
    return toMilliseconds(this.host.context.clock.wall());
  }

  async check(attempt: LoginAttempt): Promise<SourceAnswer> {
    const token = readToken(attempt.password);
    if (token === undefined) return { answer: "unknown" };
    const bytes = bytesOf(token);
    this.#waitingBytes += bytes;
    try {
      const answer = await this.#check(token, attempt);
      if (!attempt.gone()) this.#logins[answer.answer]++;
      return answer;
    } finally {
      this.#waitingBytes -= bytes;
    }
  }

  async #check(
    token: Token,
    attempt: LoginAttempt,
  ): Promise<Exclude<SourceAnswer, { answer: "unknown" }>> {
    if (token.text.length > MOST_TOKEN_BYTES) return refusal("the token is larger than 64 KiB");
    const { algorithms = ALGORITHMS } = this.#jwt;
    const server = this.#server;
    if (token.alg.toLowerCase() === "none") return refusal("the token is not signed");
    if (!algorithms.includes(token.alg) || (server !== undefined && token.alg.startsWith("HS"))) {
      return refusal("the token's algorithm is not accepted");
    }
    if (!hasRoom(token, this.#waitingBytes, MOST_WAITING_BYTES)) {
      return { answer: "unavailable", cause: "too many tokens wait to be checked" };
    }
    const known = this.#keys;
    let keys = keysFor(token, known);
    let signed = await this.#signatures.verify(token, keys, attempt.gone);
    let isTooSoon = false;
    if (signed === undefined && server !== undefined && !attempt.gone()) {
      isTooSoon = this.#keys === known && server.isResting;
      if (this.#keys === known && !await this.#waitForKeys(token, server)) {
        return { answer: "unavailable", cause: "too many tokens wait for jwks_url" };
      }
      if (this.#keys !== known) {
        keys = keysFor(token, this.#keys);
        signed = await this.#signatures.verify(token, keys, attempt.gone);
      }
    }
    if (signed === undefined) {
      // Without a `kid` that picks a known key, the token may be signed with a new one.
      const namesKey = keys.some(({ kid }) => kid !== undefined && kid === token.kid);
      if (!namesKey && server?.failure !== undefined) {
        return {
          answer: "unavailable",
          cause: "the token's key is unknown, and jwks_url gives no keys",
        };
      }
      if (!namesKey && isTooSoon) {
        return {
          answer: "unavailable",
          cause: "the token's key is unknown, and jwks_url was just asked",
        };
      }
      return refusal(
        keys.length > 0
          ? "the token's signature is wrong"
          : "no key fits the token's algorithm and kid",
      );
    }
    if (signed.claims === undefined) return refusal("the token's claims are no JSON object");
    const answer = judgeClaims(signed.claims, attempt, this.#jwt, this.#now);
    if (answer.answer !== "admit") return answer;
    this.#narrowings.report(this.host.context.log, answer.user!, answer);
    return { ...answer, mark: signed.key.digest + this.#policy };
  }

  /** Returns false at once if too many tokens wait for the keys already. */
  async #waitForKeys(token: Token, server: KeyServer): Promise<boolean> {
    const bytes = bytesOf(token);
    if (!hasRoom(token, this.#fetchWaitingBytes + bytes, MOST_FETCH_WAITING_BYTES)) return false;
    this.#waitingBytes -= bytes;
    this.#fetchWaitingBytes += bytes;
    try {
      await server.lookAgain();
      return true;
    } finally {
      this.#fetchWaitingBytes -= bytes;
      this.#waitingBytes += bytes;
    }
  }

  withClientId(login: Identity): Identity | undefined {
    // A token's topic rules may have a condition on the client id.
    const depends = this.#jwt.clientIdClaim !== undefined || login.rights?.topics !== undefined;
    return depends ? undefined : login;
  }

  lapse({ passwordMark }: Identity): Lapse | undefined {
    return this.#keys.some(({ digest }) => digest + this.#policy === passwordMark)
      ? undefined
      : KEY_REMOVED;
  }

  reread(next: Configuration): PreparedReload {
    const jwt = next.auth!.jwt!;
    const files = readJwtFiles(jwt, DEFAULT_LOAD_OPTIONS.readFile, (file, says) => {
      throw new Error(`${file ?? "broker.auth.jwt.secret"} ${says}`);
    });
    const settings = { refreshMs: jwt.jwksRefreshMs, tls: files.tls };
    const isNew = jwt.jwksUrl !== this.#server?.url;
    const server = !isNew
      ? this.#server
      : jwt.jwksUrl === undefined
      ? undefined
      : new KeyServer(jwt.jwksUrl, settings, {
        ...this.host.context,
        provider: this.#provider(),
        keyRemoved: () => this.host.changed(),
        fetched: (outcome) => this.#fetches[outcome]++,
      });
    return {
      open: async () => {
        if (isNew) await server?.load();
      },
      apply: () => {
        if (isNew) this.#server?.close();
        this.#jwt = jwt;
        this.#files = files;
        this.#policy = policyOf(jwt);
        this.#server = server;
        this.#narrowings.forget();
        if (server === undefined) return;
        server.settings = settings;
        void server.refresh();
      },
      report: () => this.#warn(),
    };
  }

  /** Returns the provider of the sessions, or another one if only that survives a kill. */
  #provider(): Provider {
    const { configuration: { session, storage }, providers } = this.host;
    const lasting = [session.storage, ...providers.keys()]
      .find((name) => storage.providers.get(name)!.type !== "memory");
    return providers.get(lasting ?? session.storage)!;
  }

  #warn(): void {
    const { log } = this.host.context;
    const file = this.#jwt.jwksFile ?? this.#jwt.publicKeyFile;
    for (const skipped of this.#files.skipped) logSkippedKey(log, file!, skipped);
    if (
      this.#files.keys.some(({ jwk: { k } }) => k !== undefined && k.length < GOOD_SECRET_LENGTH)
    ) {
      log.warn(
        "the secret for tokens is shorter than 32 bytes, and one token lets anybody guess at it",
      );
    }
    const url = this.#server && new URL(this.#server.url);
    if (url?.protocol === "http:" && !/^(localhost|127(\.\d+){3}|\[::1\])$/.test(url.hostname)) {
      log.warn("the keys for tokens are fetched without TLS, so the network could replace them", {
        url: this.#server!.shownUrl,
      });
    }
  }

  problems(): Problem[] {
    const problems: Problem[] = [];
    const add = (critical: boolean, text: string) =>
      problems.push({
        kind: "tokens",
        severity: critical ? "critical" : "warning",
        subject: "",
        text,
      });
    if (this.#server?.failure !== undefined) {
      const none = this.#keys.length === 0;
      add(
        none,
        `The keys for tokens cannot be fetched, so ${
          none ? "no token is admitted" : "the known ones stay in use"
        }`,
      );
    }
    if (this.#server?.unstored) add(false, "The keys for tokens cannot be stored");
    if (this.#now < EARLIEST_TRUE_TIME) {
      const refuses = this.#jwt.unsetClock === "refuse";
      add(
        refuses,
        `The system clock is not set, so ${
          refuses ? "tokens are refused" : "expired tokens may be admitted"
        }`,
      );
    }
    return problems;
  }

  get families(): readonly Family<unknown>[] {
    return [{
      name: "saguin_token_logins_total",
      type: "counter",
      labels: ["answer"],
      help: "Tokens that were checked, by the answer: admit, refuse or unavailable.",
      samples: (_scrape, add) =>
        Object.entries(this.#logins).forEach(([answer, count]) => add(count, answer)),
    }, {
      name: "saguin_token_key_fetches_total",
      type: "counter",
      labels: ["outcome"],
      help: "Requests for jwks_url, by the outcome: ok or failed.",
      samples: (_scrape, add) =>
        Object.entries(this.#fetches).forEach(([outcome, count]) => add(count, outcome)),
    }, {
      name: "saguin_token_keys",
      type: "gauge",
      labels: [],
      help: "Keys that verify tokens.",
      samples: (_scrape, add) => add(this.#keys.length),
    }];
  }

  close(): void {
    this.#server?.close();
  }
}

function bytesOf({ text }: Token): number {
  return CHECK_BYTES + 2 * text.length;
}

/** @param waitingBytes the memory of the tokens that wait for the same thing, with this one */
function hasRoom({ text }: Token, waitingBytes: number, mostBytes: number): boolean {
  if (waitingBytes <= FEW_WAITING_BYTES) return true;
  return waitingBytes <= mostBytes &&
    memory.admits(TOKEN_CHECKS, text.length, "broker", TOKEN_CHECKS);
}

function policyOf(jwt: JwtConfiguration): string {
  const decisive = [
    jwt.algorithms,
    jwt.issuer,
    jwt.audience,
    jwt.userClaim,
    jwt.matchUser,
    jwt.clientIdClaim,
    jwt.rolesClaim,
    jwt.aclClaim,
    jwt.requireExpiry,
  ];
  return createHash("sha256").update(JSON.stringify(decisive)).digest("base64url").slice(0, 6);
}
