/** Authorizes and logs every request that changes the broker's state or shows payloads. */
import { type RequestHead, single } from "../listeners/request_head.ts";
import type { Log } from "../platform/log/log.ts";
import { type HttpRequest, type HttpResponse, jsonResponse } from "../listeners/http/message.ts";
import { ALL, EVERYTHING, scopesAllow } from "../auth/scopes.ts";
import type { Clock } from "../platform/time/clock.ts";
import type { Caller } from "./access.ts";
import { LINK_USER } from "./start_link.ts";

/**
 * Repeated views of the same payloads are logged once in this period. The web page repeats its
 * request every few seconds, which would flood the audit log.
 */
const LOOK_LOGGED_MS = 600_000;

export const PAYLOAD_SCOPE = "/v1/operations/topics";

const LACKS_SCOPE = `this change needs an operator with the scope ${ALL} or ${EVERYTHING}`;

export class Actions {
  /** The recent views of payloads, each as the JSON of its user, path, and queue or channel. */
  readonly #looks = new Set<string>();
  #looksFrom = 0;

  /** @param on the setting `broker.operations.actions` */
  constructor(readonly on: boolean, private readonly log: Log, private readonly clock: Clock) {}

  /** The user also needs permission for each request. The caller must check that separately. */
  isOnFor(name: string | undefined): boolean {
    return this.on || name === LINK_USER;
  }

  /** Permission for queue statistics alone does not reveal payloads. */
  showsPayloads(caller: Caller | undefined, scope = PAYLOAD_SCOPE): boolean {
    return caller !== undefined && this.isOnFor(caller.name) && scopesAllow(caller.scopes, scope);
  }

  /** Like `showsPayloads`, for the routes that keep to the topics that `caller.reads`. */
  showsTopics(caller: Caller | undefined, scope = PAYLOAD_SCOPE): boolean {
    return caller?.reads !== undefined || this.showsPayloads(caller, scope);
  }

  /** Like `look`, for the routes that keep to the topics that `caller.reads`. */
  lookAtTopics(request: HttpRequest, caller: Caller | undefined, scope = PAYLOAD_SCOPE): boolean {
    return caller?.reads ? this.lookAs(request, caller) : this.look(request, caller, scope);
  }

  /**
   * Returns true if the user may see message payloads, and logs that the user has viewed them. Call
   * this only when the response will contain payloads.
   */
  look(request: HttpRequest, caller: Caller | undefined, scope = PAYLOAD_SCOPE): boolean {
    return caller !== undefined && this.isOnFor(caller.name) && this.lookAs(request, caller, scope);
  }

  /** Like `look`, but ignores the setting `broker.operations.actions`. */
  lookAs({ path, query }: HttpRequest, caller: Caller, scope = PAYLOAD_SCOPE): boolean {
    if (!scopesAllow(caller.scopes, scope)) return false;
    if (this.clock.monotonic() - this.#looksFrom > LOOK_LOGGED_MS) {
      this.#looksFrom = this.clock.monotonic();
      this.#looks.clear();
    }
    const [queue, channel] = ["queue", "channel"].map((name) => query.get(name)?.slice(0, 255));
    const fields = { user: caller.name, path, queue, channel };
    const key = JSON.stringify(fields);
    if (!this.#looks.has(key)) this.log.info("an operator looked at messages", fields);
    this.#looks.add(key);
    return true;
  }

  /**
   * Runs `work` and logs the user's name, or answers 403 if the change is not allowed.
   * @param operator the user's name, or undefined for a user who may only read
   * @param work performs the change, and may add fields to the log line
   */
  async run(
    { method, path, head }: HttpRequest,
    operator: string | undefined,
    work: (logged: Record<string, string | number>) => HttpResponse | Promise<HttpResponse>,
  ): Promise<HttpResponse> {
    const reason = this.#refusal(head, operator);
    if (reason !== undefined) {
      this.log.warn("refused a request on the operations listener", {
        status: 403,
        user: operator,
        reason,
      });
      return jsonResponse(403, { error: "not_authorised", reason });
    }
    const logged = {};
    const response = await work(logged);
    this.log.info("an operator acted", {
      user: operator,
      method,
      path,
      status: response.status,
      ...logged,
    });
    return response;
  }

  #refusal(head: RequestHead, operator: string | undefined): string | undefined {
    if (!this.isOnFor(operator)) {
      return "this listener is read-only; set broker.operations.actions: true";
    }
    if (operator === undefined) return LACKS_SCOPE;
    return fromAnotherSite(head) ? "a page of another site may not act" : undefined;
  }
}

/**
 * A password does not prevent cross-site request forgery, because a browser also sends its saved
 * password when another site submits a form.
 */
function fromAnotherSite(head: RequestHead): boolean {
  if (head.fields.has("sec-fetch-site")) return single(head, "sec-fetch-site") !== "same-origin";
  return head.fields.has("origin") &&
    URL.parse(single(head, "origin") ?? "")?.host !== single(head, "host");
}
