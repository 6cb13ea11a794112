/** The request and the answer of the HTTP authenticator of EMQX 5. */
import type { LoginBackEndConfiguration } from "../../config/resolve/login_back_end.ts";
import { mapTexts } from "../../config/values/pairs.ts";
import { fillIn, pathOf, type PlaceholderValues } from "../../config/values/request_template.ts";
import type { HttpAnswer } from "../../platform/http/client.ts";
import { readTopicRules, type WrittenAcl } from "../acl/login_topics.ts";
import { isInMilliseconds } from "../expiry.ts";
import type { LoginRights } from "../source.ts";
import type { BackEndRequest } from "./endpoint.ts";
import { bodyText, FORM_TYPE, formOf, isSuccess, jsonObject, requestOf } from "./requests.ts";

const DEFAULT_BODY = ["username", "password", "clientid"].map((name) => ({
  name,
  value: `\${${name}}`,
}));

/** A later `expire_at` is in a smaller unit. Read as seconds, it would never come. */
const LATEST_EXPIRY_SECONDS = 1e12;

export interface LoginVerdict {
  readonly allowed: boolean;
  /** True if the back end does not know the user. */
  readonly ignored?: true;
  /** The status of a no that is an HTTP error. A mistyped address gives one too. */
  readonly status?: number;
  /** True if a go-auth back end sent a 2xx status with a body that only `response` could explain. */
  readonly unclear?: true;
  readonly rights?: LoginRights;
  /** In Unix milliseconds. */
  readonly expiresAt?: number;
  /** One answer can serve several clients, so the conditions of its rules are still open. */
  readonly acl?: WrittenAcl;
}

/** A level `.` or `..`. Servers such as nginx decode a path before they resolve its dots. */
const DOT_LEVEL = /(\/|%2F|%5C)(\.|%2E){1,2}($|\/|%2F|%5C|%3B)/i;

/** Returns undefined if a header or the path cannot carry a value unchanged. */
export function emqxRequest(
  configuration: LoginBackEndConfiguration,
  values: PlaceholderValues,
): BackEndRequest | undefined {
  const { url, method, body = DEFAULT_BODY } = configuration;
  let sendable = true;
  const inHeader = (value: string) => {
    // A server strips the spaces around a value, and would then check another name.
    sendable &&= /^[ -~]*$/.test(value) && value === value.trim();
    return value;
  };
  const headers = configuration.headers.map(({ name, value }) => ({
    name,
    value: fillIn(value, values, inHeader),
  }));
  const place = fillIn(pathOf(new URL(url)), values, encodeURIComponent);
  if (!sendable || DOT_LEVEL.test(place)) return undefined;
  const fields = body.map(({ name, value }) =>
    [name, mapTexts(value, (text) => fillIn(text, values))] as const
  );
  const written = url.includes("?") ? url.slice(url.indexOf("?") + 1) : "";
  const query = [
    fillIn(written, values, encodeURIComponent),
    method === "GET" ? formOf(fields) : "",
  ]
    .filter((part) => part !== "").join("&");
  const path = place + (query === "" ? "" : `?${query}`);
  return requestOf(configuration, headers, method === "GET" ? undefined : fields, path);
}

/** @throws Error if any part of the answer cannot be read, because that part could limit the login */
export function emqxVerdict(answer: HttpAnswer): LoginVerdict {
  if (!isSuccess(answer)) return { allowed: false, status: answer.status };
  if (answer.status === 204) return { allowed: true };
  if (answer.status !== 200) throw new Error(`its status is ${answer.status}, and not 200 or 204`);
  const said: Record<string, unknown> = answer.headers.get("content-type")?.startsWith(FORM_TYPE)
    ? Object.fromEntries(new URLSearchParams(bodyText(answer)))
    : jsonObject(answer);
  if (said.result === "deny") return { allowed: false };
  if (said.result === "ignore") return { allowed: false, ignored: true };
  if (said.result !== "allow") throw new Error("its field result is not allow, deny or ignore");
  return { allowed: true, expiresAt: expiryOf(said.expire_at), ...rightsOf(said) };
}

function expiryOf(seconds: unknown): number | undefined {
  if (seconds === undefined || seconds === null) return undefined;
  if (typeof seconds === "number" && seconds < LATEST_EXPIRY_SECONDS) return seconds * 1_000;
  if (typeof seconds === "number" && isInMilliseconds(seconds)) {
    throw new Error("its field expire_at is in milliseconds; it must be in seconds");
  }
  throw new Error("its field expire_at is not a Unix time in seconds");
}

function rightsOf(
  { is_superuser, acl }: Record<string, unknown>,
): Pick<LoginVerdict, "rights" | "acl"> {
  if ([true, "true", 1, "1"].some((yes) => yes === is_superuser)) {
    return { rights: { superuser: true } };
  }
  if (acl === undefined || acl === null) return {};
  const reading = readTopicRules(acl);
  if ("fault" in reading) throw new Error(`its field acl ${reading.fault}`);
  return { acl: reading };
}
