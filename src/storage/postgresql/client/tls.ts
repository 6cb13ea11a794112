/**
 * Opens the socket to a server according to `sslmode`. The client library gets the socket after the
 * TLS handshake.
 */
import { once } from "node:events";
import type { Socket } from "node:net";
import type { PostgresqlUrl, ServerAddress } from "../../../config/values/postgresql_url.ts";
import { connectTcp } from "../../../platform/net/connect.ts";
import { runtimeAuthorities, systemAuthorities } from "../../../platform/tls/authorities.ts";
import { connectTls, UntrustedCertificate } from "../../../platform/tls/client.ts";
import { unlessLocked } from "../../../platform/locked_files.ts";

/** The parameters of a URL that can name a file. */
export const TLS_FILES = ["sslrootcert", "sslcert", "sslkey"];

const SSL_REQUEST = Uint8Array.of(0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f);

/**
 * With `sslmode=prefer`, how long to remember that a server declined TLS, in milliseconds.
 * Connections opened in this time skip the TLS request, which saves a round trip each.
 */
const DECLINED_FOR_MS = 1000;
const declinedAt = new WeakMap<ServerAddress, number>();

class TlsDeclined extends Error {
  constructor() {
    super("The server does not support SSL connections");
  }
}

/** Returns true if a server has answered, but without TLS or with a certificate that is refused. */
export function isUnverified(error: unknown): error is Error {
  return error instanceof TlsDeclined || error instanceof UntrustedCertificate;
}

/**
 * Returns a function that opens a connection to the server, or undefined for a Unix socket. The URL's
 * `sslmode` works as in libpq: `verify-ca` checks the certificate chain but not the host name.
 * `prefer` and `require` check the chain only if `sslrootcert` is given.
 * @param waited is told how long the lookup, the TCP handshake and the first answer each took
 */
export function tlsConnector(
  server: ServerAddress,
  parameters: PostgresqlUrl["parameters"],
  signal: AbortSignal,
  waited: (ms: number) => void,
): (() => Promise<Socket>) | undefined {
  const { host, port } = server;
  const system = parameters.get("sslrootcert") === "system";
  const mode = system ? "verify-full" : parameters.get("sslmode") ?? "prefer";
  if (host.startsWith("/")) return undefined;
  const connect = async () => {
    let since = performance.now();
    const step = () => {
      waited(performance.now() - since);
      since = performance.now();
    };
    const socket = await connectTcp(host, port, signal, step);
    step();
    return socket.once("data", step);
  };
  if (mode === "disable") return connect;
  const [roots, cert, key] = TLS_FILES.map((name) => {
    const path = parameters.get(name);
    return path?.startsWith("/") ? Deno.readTextFileSync(unlessLocked(path)) : undefined;
  });
  const verifiesChain = mode === "verify-ca" || roots !== undefined;
  const verifiesServer = mode === "verify-full" || verifiesChain;
  const verify = mode === "verify-full" ? "host" : verifiesChain ? "chain" : "nothing";
  const ca = verifiesServer
    ? roots ?? `${systemAuthorities()}\n${runtimeAuthorities()}`
    : undefined;
  const mayBePlain = !verifiesServer && mode !== "require" && cert === undefined;
  const startTls = (socket: Socket) => requestTls(socket, signal);
  return async () => {
    if (mayBePlain && performance.now() - (declinedAt.get(server) ?? -Infinity) < DECLINED_FOR_MS) {
      return await connect();
    }
    try {
      return await connectTls({ host, port, verify, ca, cert, key, signal, connect, startTls });
    } catch (error) {
      if (!(error instanceof TlsDeclined && mayBePlain)) throw error;
      declinedAt.set(server, performance.now());
      return await connect();
    }
  };
}

async function requestTls(socket: Socket, signal: AbortSignal): Promise<void> {
  socket.write(SSL_REQUEST);
  const [answer] = await Promise.race([
    once(socket, "data", { signal }),
    once(socket, "end", { signal }),
  ]);
  if (answer === undefined) throw new Error("the server has closed the connection");
  if (answer.toString("latin1") !== "S") throw new TlsDeclined();
}
