/** Opens a tunnel to a bridge's peer through an HTTP proxy, with the CONNECT method (RFC 9110). */
import { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import { parseProxy } from "../../config/values/peer.ts";
import { headEnd } from "../../listeners/request_head.ts";
import { errorText } from "../../platform/log/log.ts";
import { connectTcp } from "../../platform/net/connect.ts";
import type { Secrets } from "./secrets.ts";

const LONGEST_HEAD_BYTES = 16 * 1024;

/**
 * The proxy looks up the peer's host name.
 * @throws Error if there is no tunnel; the message names the proxy
 */
export async function openTunnel(
  { peer, proxy, proxyUser }: BridgeConfiguration,
  { proxyPassword }: Secrets,
  signal: AbortSignal,
): Promise<Socket> {
  const { host, port } = parseProxy(proxy!);
  const target = `${peer.host.includes(":") ? `[${peer.host}]` : peer.host}:${peer.port}`;
  const login = Buffer.from(`${proxyUser}:${proxyPassword ?? ""}`).toString("base64");
  const authorization = proxyUser === undefined ? "" : `Proxy-Authorization: Basic ${login}\r\n`;
  let socket: Socket | undefined;
  try {
    socket = await connectTcp(host, port, signal);
    socket.write(`CONNECT ${target} HTTP/1.1\r\nHost: ${target}\r\n${authorization}\r\n`);
    const [status] = (await readHead(socket)).split(/\r?\n/, 1);
    if (/^HTTP\/1\.[01] 2\d\d\b/.test(status)) return socket;
    const remedy = / 407\b/.test(status) ? "; check proxy_user and proxy_password_file" : "";
    throw new Error(`it answered ${status.slice(0, 80).replace(/[^ -~]/g, "?")}${remedy}`);
  } catch (error) {
    socket?.destroy();
    throw new Error(`the proxy ${proxy} gave no tunnel to ${target}: ${errorText(error)}`);
  }
}

/**
 * Reading the head cannot consume any data from the remote broker, which sends nothing until the
 * bridge has sent its first MQTT, TLS or WebSocket bytes.
 */
function readHead(socket: Socket): Promise<string> {
  let bytes = Buffer.alloc(0);
  return new Promise((resolve, reject) => {
    const closed = () => reject(new Error("it closed the connection without an HTTP answer"));
    const take = (chunk: Buffer) => {
      const searched = bytes.length;
      bytes = Buffer.concat([bytes, chunk]);
      if (headEnd(bytes, searched) >= 0) {
        socket.off("data", take).off("close", closed).off("error", reject).pause();
        resolve(bytes.toString("latin1"));
      } else if (bytes.length > LONGEST_HEAD_BYTES) reject(new Error("its answer is not HTTP"));
    };
    socket.on("data", take).on("close", closed).on("error", reject);
  });
}
