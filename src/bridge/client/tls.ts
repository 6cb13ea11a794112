import type { Socket } from "node:net";
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import type { ByteLink } from "../../listeners/byte_link.ts";
import { connectTls } from "../../platform/tls/client.ts";
import { openTunnel } from "./proxy.ts";
import type { Secrets } from "./secrets.ts";

/**
 * @param failed called with errors after the handshake, which is when TLS 1.3 rejects a client
 *   certificate
 */
export async function openSocketLink(
  bridge: BridgeConfiguration,
  secrets: Secrets,
  signal: AbortSignal,
  failed: (error: Error) => void,
): Promise<ByteLink> {
  const { peer: { host, port, encrypted }, proxy, alpn } = bridge;
  const { ca, cert, key } = secrets;
  const tunnel = () => openTunnel(bridge, secrets, signal);
  const connect = proxy === undefined ? undefined : tunnel;
  const verify = bridge.verifyHostName ? "host" : "chain";
  const socket = encrypted
    ? await connectTls({ host, port, verify, ca, cert, key, alpn, connect, signal })
    : await tunnel();
  return new SocketLink(socket.on("error", failed));
}

class SocketLink implements ByteLink {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array(0);

  constructor(private readonly socket: Socket) {
    this.#chunks = socket[Symbol.asyncIterator]();
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    if (this.#rest.length === 0) {
      // The socket's error listener has already reported any error.
      const next = await this.#chunks.next().catch(() => undefined);
      if (next === undefined || next.done) return null;
      this.#rest = next.value;
    }
    const taken = this.#rest.subarray(0, buffer.length);
    buffer.set(taken);
    this.#rest = this.#rest.subarray(taken.length);
    return taken.length;
  }

  write(bytes: Uint8Array): Promise<void> {
    return new Promise((resolve, reject) => {
      this.socket.write(bytes, (error) => error ? reject(error) : resolve());
    });
  }

  close(): void {
    this.socket.destroy();
  }
}
