import { pathOf } from "../../config/values/request_template.ts";
import { Fifo } from "../../platform/collections/fifo.ts";
import { type HttpAnswer, HttpClient, type OutgoingRequest } from "../../platform/http/client.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { memory } from "../../platform/memory/account.ts";
import type { Timers } from "../../platform/time/timers.ts";
import type { ClientTls } from "../../platform/tls/client_files.ts";

/** The most that the requests to one address may hold together, while they wait or are under way. */
const MOST_WAITING_BYTES = 16 * 1024 * 1024;

/** The estimated memory of a request, without its path and body. */
const REQUEST_BYTES = 1024;

/** An answer with a long list of topic rules is a few hundred kilobytes. */
const MOST_BODY_BYTES = 1024 * 1024;

/** A back end that fails only some requests is logged as failing at most this often. */
const WARN_EVERY_MS = 60_000;

const HOLDER = "back_end_requests";

export type QuestionKind = "login" | "superuser" | "acl";

export type BackEndRequest = Pick<OutgoingRequest, "method" | "path" | "headers"> & {
  readonly body?: string;
};

/** Thrown when the back end has said neither yes nor no. The message holds no secret. */
export class BackEndFailure extends Error {}

export interface EndpointOptions {
  readonly question: QuestionKind;
  readonly url: URL;
  readonly tls: ClientTls;
  readonly timeoutMs: number;
  readonly maxRequests: number;
  /** The most requests that may wait or be under way. */
  readonly maxWaiting: number;
  readonly log: Log;
  readonly timers: Timers;
  count(result: "allow" | "deny" | "failure" | "busy"): void;
}

/** One address of a login back end: its connections, its queue and its health. */
export class Endpoint {
  /** Why the last request failed, or undefined if it was answered. */
  failure: string | undefined;
  /** The number of requests that wait or are under way. */
  open = 0;
  readonly #client: HttpClient;
  /** Each function starts a waiting request, and returns false if that has given up. */
  readonly #queue = new Fifo<() => boolean>();
  #running = 0;
  #bytes = 0;
  #warnedAt = -Infinity;
  #owesRecoveryLine = false;
  #state: "open" | "retired" | "closed" = "open";
  readonly #uncount = memory.add({
    name: HOLDER,
    measure: (report) => report(this.#bytes, "broker", HOLDER),
  });

  constructor(readonly options: EndpointOptions) {
    const { url, maxRequests, tls } = options;
    this.#client = new HttpClient({ url, maxConnections: maxRequests, tls: () => tls });
  }

  /** The address without its query, which may hold a secret. */
  get address(): string {
    return this.options.url.origin + pathOf(this.options.url);
  }

  /**
   * Sends a request and returns what `read` makes of the answer.
   * @param read throws if the answer is neither yes nor no
   * @throws BackEndFailure
   */
  async ask<Verdict extends { readonly allowed: boolean }>(
    request: BackEndRequest,
    read: (answer: HttpAnswer) => Verdict,
  ): Promise<Verdict> {
    const { timeoutMs, maxWaiting, count } = this.options;
    const bytes = REQUEST_BYTES + 2 * ((request.path?.length ?? 0) + (request.body?.length ?? 0));
    if (
      this.open >= maxWaiting || this.#bytes + bytes > MOST_WAITING_BYTES ||
      !memory.admitsReceiver(HOLDER, bytes, "broker", HOLDER)
    ) throw this.busy("too many requests wait for it");
    this.open++;
    this.#bytes += bytes;
    try {
      if (!await this.#turn()) throw this.busy("it is too slow for so many requests");
      try {
        const maxAnswerBytes = MOST_BODY_BYTES;
        const verdict = read(await this.#client.request({ ...request, timeoutMs, maxAnswerBytes }));
        count(verdict.allowed ? "allow" : "deny");
        this.#answered();
        return verdict;
      } catch (error) {
        throw this.#failed("failure", errorText(error));
      } finally {
        this.#passTurn();
      }
    } finally {
      this.#bytes -= bytes;
      if (--this.open === 0 && this.#state === "retired") this.close();
    }
  }

  /**
   * Waits until a request may start. This wait has a deadline of its own. If it counted towards the
   * request's, then under overload every request would start too late to be answered.
   */
  #turn(): boolean | Promise<boolean> {
    const { maxRequests, timeoutMs, timers } = this.options;
    if (this.#running < maxRequests) {
      this.#running++;
      return true;
    }
    return new Promise((resolve) => {
      let late = false;
      const timer = timers.after(timeoutMs, () => resolve(!(late = true)));
      this.#queue.push(() => {
        timer.cancel();
        resolve(true);
        return !late;
      });
    });
  }

  #passTurn(): void {
    while (this.#queue.length > 0) if (this.#queue.shift()!()) return;
    this.#running--;
  }

  /** Counts a question that is not sent, and returns the error to throw. */
  busy(why: string): BackEndFailure {
    return this.#failed("busy", why);
  }

  #failed(result: "failure" | "busy", why: string): BackEndFailure {
    const { log, question, count } = this.options;
    const failure = new BackEndFailure(`the login back end gave no answer: ${why}`);
    if (this.#state === "closed") return failure;
    count(result);
    this.failure = why;
    if (performance.now() - this.#warnedAt < WARN_EVERY_MS) return failure;
    this.#warnedAt = performance.now();
    this.#owesRecoveryLine = true;
    log.warn("the login back end gives no answer", { question, url: this.address, error: why });
    return failure;
  }

  #answered(): void {
    const { log, question } = this.options;
    this.failure = undefined;
    if (!this.#owesRecoveryLine) return;
    this.#owesRecoveryLine = false;
    log.info("the login back end answers again", { question, url: this.address });
  }

  /** Closes the connections once the open requests have ended. */
  retire(): void {
    if (this.open === 0) this.close();
    else this.#state = "retired";
  }

  get closed(): boolean {
    return this.#state === "closed";
  }

  close(): void {
    this.#state = "closed";
    this.#client.close();
    this.#uncount();
  }
}
