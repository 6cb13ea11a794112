/** Translates the options of mosquitto-go-auth's HTTP back end into `broker.auth.http`. */
import type { MosquittoImport } from "../move.ts";
import type { PluginOptions } from "./plugin.ts";

const DAY_SECONDS = 86_400;

/** The questions that a back end of mosquitto-go-auth can be registered for. */
export type GoAuthCheck = "user" | "superuser" | "acl";

/**
 * Returns the keys of `broker.auth.http`, or undefined if the options name no usable address.
 * @param checks the questions that the back end is to be asked
 */
export function httpKeys(
  options: PluginOptions,
  checks: readonly GoAuthCheck[],
  move: MosquittoImport,
) {
  const secure = options.text("http_with_tls") === "true";
  const host = options.text("http_host");
  const port = options.text("http_port");
  const paths = {
    user: options.text("http_getuser_uri"),
    superuser: options.text("http_superuser_uri"),
    acl: options.text("http_aclcheck_uri"),
  };
  const urlOf = (check: GoAuthCheck) => {
    if (!checks.includes(check) || paths[check] === undefined) return undefined;
    const url = host && port &&
      URL.parse(`${secure ? "https" : "http"}://${host}:${port}${paths[check]}`);
    if (!url || url.username !== "" || url.password !== "" || url.href.includes("${")) return null;
    return url.origin + url.pathname + url.search;
  };
  const url = urlOf("user");
  const superuser_url = urlOf("superuser");
  const acl_url = urlOf("acl");
  if (!url || superuser_url === null || acl_url === null) {
    return move.note(
      options.line("backends")!,
      "has http without a usable address for logins, so its users are refused; write broker.auth.http",
    );
  }
  if (options.text("http_verify_peer") !== "true" && secure) {
    move.note(
      options.line("http_with_tls")!,
      "did not verify the back end's certificate, which always happens here; if no public authority signed it, write broker.auth.http.ca_file",
    );
  }
  const oneOf = (name: string, ...words: string[]) =>
    words.find((word) => word === options.text(name));
  const format = oneOf("http_params_mode", "form");
  const method = oneOf("http_method", "GET", "PUT");
  const timeout = seconds(options, "http_timeout", 5, 60, move) || 60;
  const agent = options.text("http_user_agent");
  return {
    dialect: "go-auth",
    url,
    superuser_url,
    acl_url,
    // The plugin posts every form, whatever the method.
    method: format === undefined ? method : undefined,
    format,
    response: oneOf("http_response_mode", "text", "json") ?? "status",
    user_agent: agent !== undefined && /^[ -~]+$/.test(agent) ? agent : undefined,
    timeout: `${timeout}s`,
    ...cacheKeys(options, acl_url !== undefined, move),
  };
}

function cacheKeys(options: PluginOptions, asksTopics: boolean, move: MosquittoImport) {
  const time = (name: string, otherwise: number) =>
    seconds(options, `${name}_seconds`, otherwise, DAY_SECONDS, move);
  const logins = time("auth_cache", 30);
  const topics = time("acl_cache", 30);
  const jitter = Math.max(time("auth_jitter", 0), time("acl_jitter", 0));
  const cached = options.text("cache") === "true";
  if (asksTopics && !cached) {
    move.note(
      options.line("http_aclcheck_uri")!,
      "was asked for every message, and its answers are remembered for a second here; raise broker.auth.http.acl_cache_time to spare the back end",
    );
  }
  return {
    cache_time: cached && logins > 0 ? `${logins}s` : "none",
    acl_cache_time: asksTopics ? `${cached ? Math.max(topics, 1) : 1}s` : undefined,
    cache_jitter: cached ? `${jitter}s` : undefined,
  };
}

/** Like the plugin, this takes `otherwise` for text that is no number. */
function seconds(
  options: PluginOptions,
  name: string,
  otherwise: number,
  most: number,
  move: MosquittoImport,
): number {
  const line = options.line(name);
  if (line === undefined || !/^[+-]?\d+$/.test(line.value)) return otherwise;
  if (Number(line.value) > most) move.note(line, `is at most ${most} seconds here`);
  return Math.min(Math.max(Number(line.value), 0), most);
}
