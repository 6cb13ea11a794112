import type { PasswordChecker } from "../auth/password_checker.ts";
import type { PasswordFile } from "../auth/password_file.ts";
import type { Log } from "../platform/log/log.ts";
import { type AccessDecision, type Caller, challenge, decide, type HttpPeer } from "./access.ts";
import type { EnvironmentOperator } from "./environment_operator.ts";
import {
  failureResponse,
  type HttpRequest,
  type HttpResponse,
  textResponse,
} from "../listeners/http/message.ts";
import { matchPath, type PathNames } from "../platform/http/path_pattern.ts";
import { pendingReload } from "../platform/pending_reload.ts";

/** One request whose login has been accepted. */
export interface OperationsCall {
  readonly request: HttpRequest;
  /** They are still percent-encoded. */
  readonly names: PathNames;
  /** The caller's name, if it may make changes with this request. */
  readonly operator?: string;
  readonly caller?: Caller;
}

export interface HttpRoute {
  readonly methods: readonly ("GET" | "HEAD" | "POST" | "PUT" | "DELETE")[];
  readonly answer: (call: OperationsCall) => HttpResponse | Promise<HttpResponse>;
  /** If true, the route needs no authentication. */
  readonly open?: true;
  /** The `{name}` at the end of the path may be empty or contain slashes. */
  readonly deep?: true;
}

/** By path, such as `/v1/operations/queues/{name}`. */
export type HttpRoutes = ReadonlyMap<string, HttpRoute>;

interface Entrance {
  readonly name: string;
  /** Returns undefined if the listener has no password file. */
  operators(): PasswordFile | undefined;
  /** Returns true if the listener, where it has no password file, answers everybody. */
  readonly staysOpen: () => boolean;
}

/** Finds the route of a request, authenticates and authorizes the caller, and calls the handler. */
export class Router {
  readonly #notFound: string;

  constructor(
    private readonly routes: HttpRoutes,
    private readonly checker: PasswordChecker,
    private readonly log: Log,
    private readonly token?: string,
    private readonly environment?: EnvironmentOperator,
  ) {
    const paths = new Set(routes.keys().map((path) => path.replace(/\{.*/, "<name>")));
    this.#notFound = `there is no such route; there are:\n${[...paths].join("\n")}\n`;
  }

  async answer(request: HttpRequest, peer: HttpPeer, listener: Entrance): Promise<HttpResponse> {
    const found = this.#find(request.path);
    if (found === undefined) return textResponse(404, this.#notFound);
    const { route, names } = found;
    const { methods } = route;
    if (!methods.some((method) => method === request.method)) {
      return textResponse(405, `this route takes ${methods.join(" and ")}\n`, [
        ["Allow", methods.join(", ")],
      ]);
    }
    if (route.open) return await route.answer({ request, names });
    await pendingReload.over;
    const { head, path } = request;
    const { staysOpen } = listener;
    const logins = { operators: listener.operators(), staysOpen, token: this.token };
    const decision = await decide(head, path, peer, logins, this.checker);
    if (!decision.served) return this.#refuse(request, listener, decision);
    try {
      let { caller } = decision;
      if (caller?.ofEnvironment) caller = this.environment?.admit(request, caller) ?? caller;
      return await route.answer({ request, names, operator: decision.operator, caller });
    } catch (error) {
      return failureResponse(error);
    }
  }

  #find(path: string): { readonly route: HttpRoute; readonly names: PathNames } | undefined {
    const segments = path.split("/");
    const endsEmpty = path !== "/" && path.endsWith("/");
    for (const [pattern, route] of this.routes) {
      if (endsEmpty && !route.deep) continue;
      const names = matchPath(pattern, segments, route.deep);
      if (names !== undefined) return { route, names };
    }
  }

  #refuse(
    request: HttpRequest,
    listener: Entrance,
    { status, text, why, user }: AccessDecision & { readonly served: false },
  ): HttpResponse {
    const fields = { listener: listener.name, status, user, reason: why };
    // A browser's first request has no password, so this case is not worth a warning.
    if (status === 401 && !request.head.fields.has("authorization")) {
      this.log.debug("asked for a password on the operations listener", fields);
    } else this.log.warn("refused a request on the operations listener", fields);
    const headers = status === 401 ? [challenge(request.head, request.path)] : undefined;
    return textResponse(status, `${text}\n`, headers);
  }
}
