import { percentDecoded } from "../platform/text/decoding.ts";
import type { Clock } from "../platform/time/clock.ts";
import { type Actions, PAYLOAD_SCOPE } from "./actions.ts";
import {
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
  objectIn,
  textResponse,
} from "../listeners/http/message.ts";
import { Pace } from "../platform/async/pace.ts";
import type { HttpRoute } from "./router.ts";
import { matchPath, type PathNames } from "../platform/http/path_pattern.ts";

type JsonObject = Record<string, unknown>;

export interface ApiRoute {
  readonly method: string;
  /** The path after `/api/`. A segment such as `{name}` matches any value. */
  readonly path: string;
  /** Returns true if the request changes state. By default every method except GET does. */
  readonly acts?: (body: JsonObject) => boolean;
  readonly showsPayloads?: boolean;
  /**
   * Returns the kind of secret in the response, such as `password hashes`, or undefined if there is
   * none. Only a user who may see message payloads gets a response with a secret.
   */
  readonly secret?: (names: PathNames) => string | undefined;
  readonly answer: (
    call: { names: PathNames; body: JsonObject; query: URLSearchParams },
  ) => Promise<
    {
      readonly status: number;
      readonly json?: object;
      readonly rows?: Iterable<JsonObject>;
      readonly location?: string;
    }
  >;
}

const LARGEST_PAGE = 500;

/**
 * Serves `/api/{rest}`.
 * @param unguarded returns true if the broker lets every client consume from every queue. In that
 * case the API shows payloads without a login.
 */
export function apiRoute(
  routes: readonly ApiRoute[],
  actions: Actions,
  clock: Clock,
  unguarded: () => boolean,
): HttpRoute {
  const answer: HttpRoute["answer"] = async ({ request, names: { rest }, operator, caller }) => {
    const levels = levelsOf(rest);
    if (levels === undefined) return failure(400, "the path is not percent-encoded UTF-8");
    const here = routes.filter(({ path }) => matchPath(path, levels) !== undefined);
    if (here.length === 0) return failure(404, "saguin does not have this route of the API");
    const route = here.find(({ method }) => method === request.method.replace("HEAD", "GET"));
    if (route === undefined) {
      const allowed = here.map(({ method }) => method).join(", ");
      return { ...failure(405, `this route takes ${allowed}`), headers: [["Allow", allowed]] };
    }
    const bytes = await request.body();
    if ("status" in bytes) return failure(bytes.status, bytes.reason);
    const body = objectIn(bytes);
    if (body === undefined) return failure(400, "the body is not a JSON object");
    const names = matchPath(route.path, levels)!;
    const work = async () => {
      const { query } = request;
      const { status, json, rows, location } = await route.answer({ names, body, query });
      if (location !== undefined) return textResponse(status, "", [["Location", location]]);
      if (rows !== undefined) return await list(rows, request, new Pace(clock));
      return json === undefined
        ? textResponse(status, "")
        : jsonResponse(status, columns(json, status === 200 ? query : undefined));
    };
    if (route.acts?.(body) ?? route.method !== "GET") return actions.run(request, operator, work);
    const secret = route.secret?.(names);
    if (!route.showsPayloads && secret === undefined) return work();
    if (caller ? actions.lookAs(request, caller) : secret === undefined && unguarded()) {
      return work();
    }
    const reason =
      `${secret ?? "messages"} are shown to an operator of broker.operations.password_file ` +
      `who may read ${PAYLOAD_SCOPE}`;
    return jsonResponse(403, { error: "not_authorised", reason });
  };
  return { methods: ["GET", "HEAD", "POST", "PUT", "DELETE"], deep: true, answer };
}

function failure(status: number, reason: string): HttpResponse {
  return jsonResponse(status, {
    error: status === 404 ? "Object Not Found" : "bad_request",
    reason,
  });
}

function levelsOf(rest: string): string[] | undefined {
  const levels = rest.replace(/\/$/, "").split("/").map(percentDecoded);
  return levels.every((level) => level !== undefined) ? levels : undefined;
}

/** For a nested name such as `a.b` in the parameter `columns`, the whole field `a` is returned. */
function columns(row: object, query: URLSearchParams | undefined): object {
  const wanted = query?.get("columns");
  if (!wanted || Array.isArray(row)) return row;
  const names = wanted.split(",").map((column) => column.split(".")[0]);
  return Object.fromEntries(Object.entries(row).filter(([name]) => names.includes(name)));
}

async function list(
  rows: Iterable<JsonObject>,
  { query }: HttpRequest,
  pace: Pace,
): Promise<HttpResponse> {
  const page = Number(query.get("page") ?? 1);
  const size = Number(query.get("page_size") ?? 100);
  if (![page, size].every((n) => Number.isInteger(n) && n > 0) || size > LARGEST_PAGE) {
    return failure(400, `page counts from 1, and page_size is from 1 to ${LARGEST_PAGE}`);
  }
  if (query.get("use_regex") === "true") return failure(400, "use_regex is not supported");
  const found: { readonly order: string | number; readonly text: string }[] = [];
  const part = (query.get("name") ?? "").toLowerCase();
  let total = 0;
  for (const row of rows) {
    total++;
    await pace.yieldIfDue();
    if (!String(row.name ?? "").toLowerCase().includes(part)) continue;
    const by = row[query.get("sort") ?? "name"];
    const order = typeof by === "number" ? by : typeof by === "object" ? "" : String(by);
    found.push({ order, text: JSON.stringify(columns(row, query)) });
  }
  found.sort((a, b) => a.order < b.order ? -1 : a.order > b.order ? 1 : 0);
  if (query.get("sort_reverse") === "true") found.reverse();
  const shown = query.has("page") ? found.slice((page - 1) * size, page * size) : found;
  const items = `[${shown.map(({ text }) => text).join(",")}]`;
  if (!query.has("page")) return { ...textResponse(200, items), contentType: "application/json" };
  return jsonResponse(200, {
    items: JSON.parse(items),
    item_count: shown.length,
    filtered_count: found.length,
    total_count: total,
    page,
    page_size: size,
    page_count: Math.ceil(found.length / size),
  });
}
