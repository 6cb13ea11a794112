/**
 * Authorizes and logs every request to the operations listener that changes state or shows
 * payloads.
 */
import { type RequestHead, single } from "../listeners/request_head.ts";
import type { Log } from "../platform/log.ts";
import { type HttpRequest, type HttpResponse, jsonResponse } from "./http/message.ts";
import { scopesReach } from "../auth/scopes.ts";
import type { Clock } from "../platform/clock.ts";
import type { Caller } from "./access.ts";

/**
 * Repeated views of the same payloads are logged once in this interval, because the page polls
 * every few seconds.
 */
const LOOK_LOGGED_MS = 600_000;

export const PAYLOAD_SCOPE = "/v1/operations/topics";

export class Actions {
  /**
   * The payload views that were logged since `#looksFrom`, each as JSON of its user, path and
   * queue.
   */
  readonly #looks = new Set<string>();
  #looksFrom = 0;

  /** @param on the value of `broker.operations.actions` */
  constructor(readonly on: boolean, private readonly log: Log, private readonly clock: Clock) {}

  /**
   * Returns true if the caller may see payloads. This needs the scope of the topics route, so a
   * scope for queue statistics does not reveal payloads.
   */
  showsPayloads(caller: Caller | undefined): boolean {
    return this.on && caller !== undefined && scopesReach(caller.scopes, PAYLOAD_SCOPE);
  }

  /**
   * Returns the same result as `showsPayloads`, and logs the access. Call it when the response will
   * contain payloads.
   */
  look(request: HttpRequest, caller: Caller | undefined): boolean {
    return this.on && caller !== undefined && this.lookAs(request, caller);
  }

  /**
   * Checks the caller's scope for payloads and logs the access, whether or not actions are enabled.
   */
  lookAs({ path, query }: HttpRequest, caller: Caller): boolean {
    if (!scopesReach(caller.scopes, PAYLOAD_SCOPE)) return false;
    if (this.clock.monotonic() - this.#looksFrom > LOOK_LOGGED_MS) {
      this.#looksFrom = this.clock.monotonic();
      this.#looks.clear();
    }
    const fields = { user: caller.name, path, queue: query.get("queue")?.slice(0, 255) };
    const key = JSON.stringify(fields);
    if (!this.#looks.has(key)) this.log.info("an operator looked at messages", fields);
    this.#looks.add(key);
    return true;
  }

  /**
   * Runs `work` if the operator is allowed to act, and logs the action with the operator's name.
   * @param operator undefined for a caller who may only read
   * @param work may add fields to the log line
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
    if (!this.on) return "this listener is read-only; set broker.operations.actions: true";
    if (operator === undefined) return "only a name of the password file without scopes may act";
    return fromAnotherSite(head) ? "a page of another site may not act" : undefined;
  }
}

/**
 * Detects a cross-site request. A browser sends its saved password even with a form that another
 * site submits.
 */
function fromAnotherSite(head: RequestHead): boolean {
  if (head.fields.has("sec-fetch-site")) return single(head, "sec-fetch-site") !== "same-origin";
  return head.fields.has("origin") &&
    URL.parse(single(head, "origin") ?? "")?.host !== single(head, "host");
}
