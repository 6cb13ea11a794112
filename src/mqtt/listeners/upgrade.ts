import { createHash } from "node:crypto";
import type { ByteLink } from "../../listeners/byte_link.ts";
import {
  isReboundPage,
  originAllowed,
  type OriginRules,
  passesWithOwnHost,
} from "../../listeners/origin.ts";
import {
  type BadRequest,
  headEnd,
  listed,
  parseRequestHead,
  type RequestHead,
  single,
} from "../../listeners/request_head.ts";

/** The limit of a request's head. Browsers send about 1 KiB, or a few KiB with cookies. */
export const LONGEST_HEAD_BYTES = 16 * 1024;
const FIRST_HEAD_BYTES = 1_024;

/** The standard name comes first and is preferred. */
const SUB_PROTOCOLS = ["mqtt", "mqttv3.1"];
/** RFC 6455, section 1.3. */
const ACCEPT_SUFFIX = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

const KEEP_HOST = "list the origin if it is yours, or let a proxy pass Host on unchanged " +
  "(nginx: proxy_set_header Host $http_host)";

const REASONS: ReadonlyMap<number, string> = new Map([
  [400, "Bad Request"],
  [403, "Forbidden"],
  [405, "Method Not Allowed"],
  [426, "Upgrade Required"],
  [431, "Request Header Fields Too Large"],
  [505, "HTTP Version Not Supported"],
]);

export type Upgrade =
  /** `rest` holds the bytes received after the request headers. */
  | { readonly response: Uint8Array; readonly rest: Uint8Array; readonly fromNode: boolean }
  | UpgradeRefusal;

/**
 * `refusal` is the response, and the rest is for the operator. `origin` and `host` are set if the
 * origin was the cause.
 */
export interface UpgradeRefusal {
  readonly refusal: Uint8Array;
  readonly status: number;
  readonly reason: string;
  readonly origin: string | undefined;
  readonly host?: string;
  readonly remedy?: string;
}

/**
 * Reads one HTTP request and decides whether to upgrade it, without writing anything. Returns
 * undefined if the stream ends before the headers do.
 */
export async function readUpgrade(
  link: ByteLink,
  rules: () => OriginRules,
): Promise<Upgrade | undefined> {
  let bytes = new Uint8Array(FIRST_HEAD_BYTES);
  for (let have = 0;;) {
    if (have === bytes.length) {
      if (have >= LONGEST_HEAD_BYTES) {
        return refused({ status: 431, reason: `the head is over ${LONGEST_HEAD_BYTES} bytes` });
      }
      const grown = new Uint8Array(have * 4);
      grown.set(bytes);
      bytes = grown;
    }
    const count = await link.read(bytes.subarray(have));
    if (count === null) return undefined;
    const end = headEnd(bytes.subarray(0, have + count), have);
    have += count;
    if (end < 0) continue;
    const head = parseRequestHead(bytes.subarray(0, end));
    if ("status" in head) return refused(head);
    return judge(head, bytes.slice(end, have), rules());
  }
}

/** Validates a request by RFC 6455, section 4.2.1, and then checks its origin and subprotocol. */
function judge(
  head: RequestHead,
  rest: Uint8Array,
  rules: OriginRules,
): Upgrade {
  if (head.version !== "1.1") {
    return refused({ status: 505, reason: "this listener speaks HTTP/1.1" });
  }
  const host = single(head, "host");
  if (host === undefined || !isHost(host)) {
    return refused({ status: 400, reason: "the request has no valid Host" });
  }
  if (head.fields.has("transfer-encoding") || !hasNoBody(head)) {
    return refused({ status: 400, reason: "the request has a body" });
  }
  if (head.method !== "GET") return refused({ status: 405, reason: "the method is not GET" });
  if (!listed(head, "upgrade").includes("websocket") || !isUpgrade(head)) {
    return refused({ status: 426, reason: "the request asks for no WebSocket" });
  }
  if (single(head, "sec-websocket-version") !== "13") {
    return refused({ status: 426, reason: "the WebSocket version is not 13" });
  }
  const key = single(head, "sec-websocket-key");
  if (key === undefined || !/^[+/0-9A-Za-z]{22}==$/.test(key)) {
    return refused({ status: 400, reason: "the Sec-WebSocket-Key is malformed" });
  }
  const origins = head.fields.get("origin");
  const origin = origins === undefined ? undefined : origins.length === 1 ? origins[0] : null;
  if (!originAllowed(origin, host, rules)) {
    const reason =
      "pages of this origin may not connect; same_origin and allowed_origins of the listener say which may";
    const remedy = origin && passesWithOwnHost(origin, rules) ? KEEP_HOST : undefined;
    return { ...refused({ status: 403, reason }), origin: origins!.join(", "), host, remedy };
  }
  if (origin && isReboundPage(origin, single(head, "user-agent") ?? "", rules)) {
    const reason = "a page under this host name may be a foreign website's";
    const remedy = "list the origin in allowed_origins if it is yours";
    return { ...refused({ status: 403, reason }), origin, host, remedy };
  }
  // Subprotocol names are case-sensitive, so `listed` cannot be used here.
  const offered = (head.fields.get("sec-websocket-protocol") ?? []).flatMap((value) =>
    value.split(",").map((name) => name.trim())
  );
  const chosen = SUB_PROTOCOLS.find((name) => offered.includes(name));
  if (chosen === undefined) {
    return refused({ status: 400, reason: 'the client does not offer the sub-protocol "mqtt"' });
  }
  const accept = acceptValue(key);
  const response = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n" +
    `Connection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n` +
    `Sec-WebSocket-Protocol: ${chosen}\r\n\r\n`;
  return { response: encode(response), rest, fromNode: looksLikeNode(head) };
}

/**
 * This is a guess. Node's WebSocket library offers compression as browsers do, but sends no origin. The
 * small WebSocket code in MQTT libraries offers none.
 */
function looksLikeNode(head: RequestHead): boolean {
  return !head.fields.has("origin") &&
    listed(head, "sec-websocket-extensions").some((each) => each.startsWith("permessage-deflate"));
}

function hasNoBody(head: RequestHead): boolean {
  return !head.fields.has("content-length") || single(head, "content-length") === "0";
}

function isUpgrade(head: RequestHead): boolean {
  return listed(head, "connection").includes("upgrade");
}

/** Accepts `name[:port]`, without a path, user name or other URL part. */
function isHost(host: string): boolean {
  return /^(?:\[[0-9A-Fa-f:.]+\]|[^\s/?#@:[\]\\]+)(?::\d{0,5})?$/.test(host) &&
    URL.canParse(`http://${host}`);
}

function refused({ status, reason }: BadRequest): UpgradeRefusal {
  const body = `${reason}\n`;
  const extra = status === 405
    ? "Allow: GET\r\n"
    : status === 426
    ? "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
    : "";
  const refusal = `HTTP/1.1 ${status} ${REASONS.get(status)}\r\n${extra}Connection: ` +
    `${status === 426 ? "Upgrade, close" : "close"}\r\n` +
    `Content-Type: text/plain; charset=utf-8\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
  return { refusal: encode(refusal), status, reason, origin: undefined };
}

function encode(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function acceptValue(key: string): string {
  return createHash("sha1").update(key + ACCEPT_SUFFIX).digest("base64");
}
