/** The client's side of TLS. The runtime's own would trust public authorities beside `ca_file`. */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { isIP } from "node:net";
import { connect, type ConnectionOptions, type TLSSocket } from "node:tls";
import type { Peer } from "../../config/peer.ts";
import type { ByteLink } from "../../doors/byte_link.ts";
import type { Secrets } from "./secrets.ts";

/** Where systems keep their authorities. Without any, those that come with the runtime count. */
const SYSTEM_AUTHORITIES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

/** `failed` hears of errors after the handshake: TLS 1.3 refuses a client's certificate only then. */
export async function connectTls(
  { host, port }: Peer,
  { ca = systemAuthorities(), cert, key }: Secrets,
  signal: AbortSignal,
  failed: (error: Error) => void,
): Promise<ByteLink> {
  const where = { host, port, servername: isIP(host) ? undefined : host };
  try {
    const socket = await handshake({ ...where, ca, cert, key }, signal);
    return new SocketLink(socket.on("error", failed).setNoDelay(true));
  } catch (error) {
    if (!/^UNABLE_TO_|SELF_SIGNED/.test((error as { code?: string }).code ?? "")) throw error;
    throw new Error(`the peer's certificate ${await whyUntrusted(where, signal)}`);
  }
}

async function handshake(options: ConnectionOptions, signal: AbortSignal): Promise<TLSSocket> {
  // An error that nobody waits for any more must not end the process.
  const socket = connect(options).on("error", () => {});
  signal.addEventListener("abort", () => socket.destroy());
  await once(socket, "secureConnect", { signal });
  return socket;
}

/**
 * The runtime says the same of an expired certificate as of a stranger's, and shows neither. A second
 * handshake, which presents and sends nothing, reads its dates.
 */
async function whyUntrusted(where: ConnectionOptions, signal: AbortSignal): Promise<string> {
  const socket = await handshake({ ...where, rejectUnauthorized: false }, signal).catch(() => {});
  const { valid_from: from = "", valid_to: to = "" } = socket?.getPeerCertificate() ?? {};
  socket?.destroy();
  if (Date.parse(to) < Date.now()) return `expired at ${to}`;
  if (Date.parse(from) > Date.now()) return `is not valid before ${from}; is this clock right?`;
  return "cannot be verified; check ca_file, and the dates of its chain";
}

function systemAuthorities(): string | undefined {
  const file = SYSTEM_AUTHORITIES.find((each) => existsSync(each));
  return file && Deno.readTextFileSync(file);
}

class SocketLink implements ByteLink {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array(0);

  constructor(private readonly socket: TLSSocket) {
    this.#chunks = socket[Symbol.asyncIterator]();
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    if (this.#rest.length === 0) {
      // An error was told to the socket's listener.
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
