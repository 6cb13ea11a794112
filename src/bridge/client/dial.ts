import { randomBytes } from "node:crypto";
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import type { PeerAddress } from "../../config/values/peer.ts";
import type { ByteLink } from "../../listeners/byte_link.ts";
import { ConnLink } from "../../listeners/conn_link.ts";
import { headEnd } from "../../listeners/request_head.ts";
import { acceptValue } from "../../mqtt/listeners/upgrade.ts";
import { WebSocketLink } from "../../mqtt/listeners/web_socket_link.ts";
import { connectConn } from "../../platform/net/connect.ts";
import type { Secrets } from "./secrets.ts";

const LONGEST_HEAD_BYTES = 16 * 1024;

/**
 * @param signal aborts the attempt, or closes the connection once it is open
 * @param failed called with TLS errors that occur after the handshake
 */
export async function dial(
  bridge: BridgeConfiguration,
  secrets: Secrets,
  signal: AbortSignal,
  failed: (error: Error) => void,
): Promise<ByteLink> {
  const { peer } = bridge;
  const link = peer.encrypted || bridge.proxy !== undefined
    ? await (await import("./tls.ts")).openSocketLink(bridge, secrets, signal, failed)
    : new ConnLink(await connectConn(peer.host, peer.port, signal));
  if (signal.aborted) link.close();
  signal.addEventListener("abort", () => link.close());
  return peer.path === undefined ? link : await upgrade(link, peer);
}

async function upgrade(link: ByteLink, { text, path }: PeerAddress): Promise<ByteLink> {
  const key = randomBytes(16).toString("base64");
  const request = `GET ${path} HTTP/1.1\r\nHost: ${new URL(text).host}\r\n` +
    `Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Key: ${key}\r\n` +
    "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n";
  await link.write(new TextEncoder().encode(request));
  const bytes = new Uint8Array(LONGEST_HEAD_BYTES);
  let length = 0;
  let end = -1;
  while (end < 0) {
    const count = length < bytes.length ? await link.read(bytes.subarray(length)) : null;
    if (count === null) throw new Error("the request for a WebSocket got no HTTP answer");
    end = headEnd(bytes.subarray(0, length + count), length);
    length += count;
  }
  const head = new TextDecoder().decode(bytes.subarray(0, end));
  const accepted = /^sec-websocket-accept:\s*(\S+)/im.exec(head)?.[1];
  if (!head.startsWith("HTTP/1.1 101") || accepted !== acceptValue(key)) {
    throw new Error(`there is no WebSocket at ${path}: ${head.split("\r")[0].slice(0, 80)}`);
  }
  return new WebSocketLink(link, bytes.slice(end, length), undefined, "client");
}
