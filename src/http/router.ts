import { Reason } from "../broker/refusals/reason.ts";
import { HttpError, type HttpRequest, type HttpResponse } from "../listeners/http/message.ts";
import { listed } from "../listeners/request_head.ts";
import { StorageFailure } from "../storage/contract.ts";
import { pendingReload } from "../platform/pending_reload.ts";
import type { HttpEntrance, HttpLogins } from "./logins.ts";
import openApiText from "./openapi.json" with { type: "text" };
import { admitsPage, originHeaders, preflightResponse } from "./origins.ts";
import { checkQuery, decodedNames, namesIn } from "./paths.ts";
import type { ApplicationRoute } from "./route.ts";
import { refusalResponse, RequestRefused } from "./statuses.ts";
import type { HttpCore } from "./core.ts";

const OPENAPI_PATH = "/openapi.json";

const ANOTHER_ORIGIN = {
  code: Reason.NotAuthorized,
  reason: "a page of another origin must be listed in broker.http.allowed_origins",
};

/** Takes a request through its checks to its route: origin, path, method, query and login. */
export class ApplicationRouter {
  /** The number of responses, by the path of their route and by their status. */
  readonly answered = new Map<string, Map<number, number>>();
  readonly #paths: readonly string[];

  constructor(
    private readonly routes: readonly ApplicationRoute[],
    private readonly broker: HttpCore,
    private readonly logins: HttpLogins,
    private readonly allowedOrigins: () => readonly string[],
  ) {
    this.#paths = [...new Set(routes.map(({ path }) => path)), OPENAPI_PATH];
  }

  /** @param busy why the connection may not be served, if it is over a limit */
  async answer(
    request: HttpRequest,
    entrance: HttpEntrance,
    busy?: string,
  ): Promise<HttpResponse> {
    if (pendingReload.over !== undefined) await pendingReload.over;
    const path = this.#paths.find((path) => namesIn(path, request.path) !== undefined);
    const wanted = request.method === "HEAD" ? "GET" : request.method;
    const route = this.routes.find((route) => route.path === path && route.method === wanted);
    const admitted = admitsPage(request.head, this.allowedOrigins());
    let response: HttpResponse;
    try {
      if (!admitted) {
        const cause = `the origin ${
          request.head.fields.get("origin") ?? "of a page"
        } is not listed`;
        throw this.logins.refuse(entrance, { ...ANOTHER_ORIGIN, cause });
      }
      if (busy !== undefined) {
        throw this.logins.refuse(entrance, { code: Reason.ServerBusy, reason: busy });
      }
      response = route === undefined
        ? this.#withoutRoute(path, request)
        : await this.#call(route, request, entrance);
    } catch (error) {
      response = errorResponse(error);
      if (response.status === 503) {
        response = route?.unavailable?.(request, (error as Error).message) ?? response;
      }
    }
    const statuses = this.answered.get(path ?? "none") ?? new Map<number, number>();
    statuses.set(response.status, (statuses.get(response.status) ?? 0) + 1);
    this.answered.set(path ?? "none", statuses);
    const headers = [...response.headers ?? [], ...originHeaders(request.head, admitted)];
    // Each wrong password costs a new connection, so `limits.max_connect_rate` slows down guessing.
    const closes = response.status === 401 && request.head.fields.has("authorization");
    return { ...response, headers, closes };
  }

  async #call(
    route: ApplicationRoute,
    request: HttpRequest,
    entrance: HttpEntrance,
  ): Promise<HttpResponse> {
    checkQuery(request, route.query);
    if (listed(request.head, "content-encoding").some((coding) => coding !== "identity")) {
      throw new HttpError(415, "send the body without a Content-Encoding");
    }
    const names = decodedNames(namesIn(route.path, request.path)!);
    const { broker, logins } = this;
    const clientId = request.query.get("client_id") ?? "";
    const caller = route.namesClientIds
      ? await logins.authenticate(request, entrance, clientId)
      : await logins.logIn(request, entrance, clientId);
    const as = (clientId: string) => logins.logIn(request, entrance, clientId, caller);
    return await route.answer({ broker, request, caller, names, as });
  }

  #withoutRoute(path: string | undefined, { method, head }: HttpRequest): HttpResponse {
    if (path === undefined) {
      throw new HttpError(404, `there is no such route; there are ${this.#paths.join(", ")}`);
    }
    if (path === OPENAPI_PATH && (method === "GET" || method === "HEAD")) return openApiResponse();
    const own = this.routes.filter((route) => route.path === path).map(({ method }) => method);
    const methods = (path === OPENAPI_PATH ? ["GET"] : own).join(", ").replace("GET", "GET, HEAD");
    if (method === "OPTIONS") return preflightResponse(head, methods);
    const response = refusalResponse(405, { reason: `this route takes ${methods}` });
    return { ...response, headers: [["Allow", methods]] };
  }
}

/** The OpenAPI file holds no secret, so it needs no login. */
function openApiResponse(): HttpResponse {
  return {
    status: 200,
    contentType: "application/json",
    body: new TextEncoder().encode(openApiText),
  };
}

function errorResponse(error: unknown): HttpResponse {
  if (error instanceof RequestRefused) {
    const { code, reason, waitMs } = error.refusal;
    return refusalResponse(error.status, { reason, reason_code: code }, waitMs);
  }
  if (error instanceof HttpError) return refusalResponse(error.status, { reason: error.message });
  if (error instanceof StorageFailure) return refusalResponse(503, { reason: error.message });
  throw error;
}
