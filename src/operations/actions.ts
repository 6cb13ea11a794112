/** The one gate before everything on the operations listener that changes something. */
import { type RequestHead, single } from "../doors/request_head.ts";
import type { Log } from "../platform/log.ts";
import { type HttpRequest, type HttpResponse, jsonResponse } from "./http/message.ts";

export class Actions {
  /** @param on `broker.operations.actions` */
  constructor(readonly on: boolean, private readonly log: Log) {}

  /**
   * Does `work` if the operator may, and writes a line with the operator's name.
   * @param operator undefined for somebody who may only read
   */
  async run(
    { method, path, head }: HttpRequest,
    operator: string | undefined,
    work: () => HttpResponse | Promise<HttpResponse>,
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
    const response = await work();
    this.log.info("an operator acted", { user: operator, method, path, status: response.status });
    return response;
  }

  #refusal(head: RequestHead, operator: string | undefined): string | undefined {
    if (!this.on) return "this listener is read-only; set broker.operations.actions: true";
    if (operator === undefined) return "only a name of the password file without scopes may act";
    return fromAnotherSite(head) ? "a page of another site may not act" : undefined;
  }
}

/** A browser sends the password that it has kept along with a form of any site. */
function fromAnotherSite(head: RequestHead): boolean {
  if (head.fields.has("sec-fetch-site")) return single(head, "sec-fetch-site") !== "same-origin";
  return head.fields.has("origin") &&
    URL.parse(single(head, "origin") ?? "")?.host !== single(head, "host");
}
