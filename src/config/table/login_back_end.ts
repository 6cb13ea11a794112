/** The configuration keys of the HTTP back end that decides logins. */
import { headerFault } from "../../platform/http/headers.ts";
import { HIDDEN } from "../values/pairs.ts";
import { hasPlaceholder, isPlaceholder, templateFault } from "../values/request_template.ts";
import { clientTlsKeys } from "./client_tls.ts";
import type { Key } from "./key.ts";
import { count, milliseconds, optionalBlock, seconds, word } from "./kinds.ts";

const url = { of: "text", fault: urlFault } as const;

export const LOGIN_BACK_END_KEYS = [
  {
    path: "broker.auth.http",
    kind: optionalBlock,
    doc: "Enables a [login back end](login-back-ends.md): your HTTP service, which the broker " +
      "asks whether a user may log in. The block also takes the [TLS " +
      "keys](#tls-to-other-servers).",
  },
  {
    path: "broker.auth.http.dialect",
    kind: word("a dialect", "go-auth", "emqx"),
    required: true,
    why: "status 200 means yes in one and can mean no in the other",
    doc: "The kind of requests and answers that your login back end uses: those of " +
      "mosquitto-go-auth, or those of EMQX 5.",
  },
  {
    path: "broker.auth.http.url",
    kind: url,
    required: true,
    shown: withoutSecrets,
    doc: "The URL that the broker asks whether a user may log in. With `dialect: emqx`, its path " +
      "and query may have placeholders such as `${clientid}`.",
  },
  {
    path: "broker.auth.http.superuser_url",
    kind: url,
    shown: withoutSecrets,
    doc: "The URL that the broker asks whether a user may do everything. Only for `dialect: " +
      "go-auth`.",
  },
  {
    path: "broker.auth.http.acl_url",
    kind: url,
    shown: withoutSecrets,
    doc: "The URL that the broker asks whether a user may use a topic or filter. It is not asked " +
      "about superusers. Only for `dialect: go-auth`.",
  },
  {
    path: "broker.auth.http.method",
    kind: word("a method", "POST", "GET", "PUT"),
    default: "POST",
    doc: "The HTTP method of requests to the login back end. With `dialect: emqx`, `GET` sends " +
      "the fields of `body` in the URL's query.",
  },
  {
    path: "broker.auth.http.format",
    kind: word("a format", "json", "form"),
    default: "json",
    doc: "Whether the body of a request to the login back end is JSON or a URL-encoded form.",
  },
  {
    path: "broker.auth.http.response",
    kind: word("a response mode", "status", "text", "json"),
    default: { says: "a 2xx status whose body is empty, `ok`, or JSON whose `ok` is true" },
    doc: "How a `go-auth` back end says yes: with any 2xx status (`status`), with the body `ok` " +
      "(`text`), or with JSON whose `ok` is true (`json`).",
  },
  {
    path: "broker.auth.http.body",
    field: false,
    kind: {
      of: "pairs",
      nested: true,
      fault: (_: string, value: string) => templateFault(value),
      isPublic: (_: string, value: string) => isPlaceholder(value),
    },
    default: { says: "`username`, `password` and `clientid`" },
    doc: "The fields that the broker sends to an `emqx` back end. They may be nested, and have " +
      "placeholders such as `${username}`.",
  },
  {
    path: "broker.auth.http.headers",
    field: false,
    kind: {
      of: "pairs",
      fault: (name: string, value: string) => headerFault(name, value) ?? templateFault(value),
      isPublic: (name: string, value: string) =>
        isPlaceholder(value) || /^(accept|content-type)$/i.test(name),
    },
    doc: "Further headers for requests to the login back end, such as an API key. The broker " +
      "never prints their fixed values. With `dialect: emqx`, a value may have placeholders.",
  },
  {
    path: "broker.auth.http.user_agent",
    kind: { of: "text", fault: (text: string) => headerFault("User-Agent", text) },
    default: "saguin",
    doc: "The `User-Agent` header of requests to the login back end.",
  },
  ...clientTlsKeys("broker.auth.http"),
  {
    path: "broker.auth.http.timeout",
    kind: milliseconds("10ms", "60s"),
    default: "5s",
    doc: "How long the broker waits for an answer of the login back end. If `max_requests` are " +
      "already under way, a request may first wait equally long for its turn.",
  },
  {
    path: "broker.auth.http.max_requests",
    kind: count(1, 1024),
    default: "64",
    doc: "The maximum number of simultaneous requests to each URL of the login back end. Raise " +
      "it if a fleet reconnects all at once.",
  },
  {
    path: "broker.auth.http.cache_time",
    kind: seconds("1s", "24h", "every login is asked"),
    default: "60s",
    doc: "How long the broker remembers an accepted login instead of asking the back end again. " +
      "A user whom you remove there can still log in for this long.",
  },
  {
    path: "broker.auth.http.acl_cache_time",
    kind: seconds("1s", "24h"),
    default: "60s",
    doc: "How long the broker remembers that `acl_url` allowed a topic. At the same interval, it " +
      "asks whether a connected superuser still is one.",
  },
  {
    path: "broker.auth.http.cache_jitter",
    kind: seconds("0s", "24h"),
    default: { says: "a tenth of the cache time" },
    doc: "The broker forgets each cached answer early by a random time up to this value, so that " +
      "a fleet's answers do not expire together. It never takes off more than half of the cache " +
      "time.",
  },
] as const satisfies readonly Key[];

function urlFault(text: string): string | undefined {
  if (hasPlaceholder(/^(\w+:\/\/)?[^/?]*/.exec(text)![0])) {
    return "has a placeholder in its host, which no client may choose; move it to the path or query";
  }
  const url = /^https?:\/\/[^/]/i.test(text) ? URL.parse(text) : null;
  if (url === null) return "is no HTTP address; write one such as http://127.0.0.1:8080/login";
  if (url.username !== "" || url.password !== "") {
    return "has a login in it; remove that, and write an Authorization header under headers";
  }
  if (/[^!-~]|#/.test(text)) {
    return "has a space, a # or a character outside ASCII; percent-encode it";
  }
  return templateFault(text);
}

/** Hides a login, and the values in the query that are not placeholders. */
function withoutSecrets(text: string): string {
  return text.replace(/^(\w+:\/\/)?[^?]*@/s, `$1${HIDDEN}@`).replace(
    /\?.*/s,
    (query) =>
      query.replace(
        /([?&](?:[^&=]*=)?)([^&]*)/g,
        (whole, name, value) => isPlaceholder(value) ? whole : name + HIDDEN,
      ),
  );
}
