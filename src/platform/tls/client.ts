/**
 * Opens all outgoing TLS connections. The caller gets the socket only after the server has been
 * verified, so no credential can be sent earlier. No environment variable can turn the verification
 * off.
 */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { connect as connectSocket, isIP, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { connect, type ConnectionOptions, rootCertificates, type TLSSocket } from "node:tls";
import type { Log } from "../log.ts";
import { type Certificate, certificatesIn } from "./certificate.ts";
import { HandshakeRecorder } from "./key_proof.ts";
import { peerChain, verifyChain } from "./verifier.ts";

/** The paths at which operating systems keep their bundle of CA certificates. */
const SYSTEM_AUTHORITIES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

export interface TlsClientOptions {
  readonly host: string;
  readonly port: number;
  /**
   * What to verify: `host` checks the chain and the host name, `chain` accepts any host name, and
   * `nothing` only encrypts.
   */
  readonly verify: "host" | "chain" | "nothing";
  /** `ca`, `cert` and `key` are PEM texts. Without `ca`, the system's authorities are trusted. */
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  /**
   * Aborting this signal cancels the connection attempt, or closes the connection if it is already
   * open.
   */
  readonly signal: AbortSignal;
  /**
   * Asks the server to switch to TLS, for a protocol that starts unencrypted, such as PostgreSQL's.
   * It is called on each new TCP connection, before the TLS handshake.
   */
  readonly startTls?: (socket: Socket) => Promise<void>;
  /** Opens the TCP connection, for example through a proxy. By default it is a direct connection. */
  readonly connect?: () => Promise<Socket>;
  /** The protocol name to offer in the TLS extension ALPN. */
  readonly alpn?: string;
  readonly log?: Log;
}

/** Thrown when the server's certificate fails verification. */
export class UntrustedCertificate extends Error {
  constructor(fault: string) {
    super(`the peer's certificate ${fault}`);
  }
}

/**
 * For each TLS server (`host:port`), whether it has proved that it owns the private key of its
 * certificate.
 *
 * Deno normally checks this during the handshake, but not for X.509 version 1 certificates. The
 * broker checks those itself, so only their servers are in this map. The map stays small, because
 * all servers come from the configuration.
 */
const hasProvedKey = new Map<string, boolean>();

/**
 * Connects to a server and verifies it.
 *
 * @throws UntrustedCertificate, or the error of the connection or of `startTls`
 */
export async function connectTls(options: TlsClientOptions): Promise<TLSSocket> {
  if (options.verify === "nothing") return await handshake(await open(options), options);
  options = { ...options, ca: options.ca ?? systemAuthorities() };
  const socket = await handshake(await open(options), options);
  if (verified(socket, options).version === 3) return socket;
  socket.destroy();
  return await connectWithKeyProof(options);
}

/**
 * Returns the system's CA certificates in PEM, or those built into Deno if the system has no
 * bundle.
 */
export function systemAuthorities(): string {
  const file = SYSTEM_AUTHORITIES.find((each) => existsSync(each));
  return file === undefined ? rootCertificates.join("\n") : Deno.readTextFileSync(file);
}

/**
 * Connects without TLS. Aborting `signal` cancels the attempt, or closes the connection if it is
 * already open.
 */
export async function connectTcp(host: string, port: number, signal: AbortSignal): Promise<Socket> {
  signal.throwIfAborted();
  const socket = closedBy(signal, connectSocket({ host, port }));
  await once(socket, "connect", { signal });
  return socket.setNoDelay(true);
}

/**
 * Connects to a server with an X.509 version 1 certificate. Deno does not check that such a server
 * has the certificate's private key. This function therefore checks the key itself, which is
 * possible only in TLS 1.2.
 */
async function connectWithKeyProof(options: TlsClientOptions): Promise<TLSSocket> {
  const server = `${options.host}:${options.port}`;
  const recorder = new HandshakeRecorder(await open(options));
  let socket: TLSSocket;
  try {
    socket = await handshake(recorder, options, { maxVersion: "TLSv1.2" });
  } catch (error) {
    recorder.destroy();
    if (!/protocol.?version/i.test(String(error))) throw error;
    return await connectWithoutKeyProof(server, options);
  }
  if (!recorder.provesKeyOf(verified(socket, options))) {
    socket.destroy();
    throw new UntrustedCertificate("is valid, but the peer does not hold its key");
  }
  hasProvedKey.set(server, true);
  return socket;
}

/**
 * Connects to a server without proof that the server owns the private key of its certificate.
 *
 * This is the fallback for a server that has an X.509 version 1 certificate and supports only TLS
 * 1.3. For such a certificate, the broker can get the proof only with TLS 1.2.
 *
 * An impostor could offer only TLS 1.3 on purpose, to avoid the proof. So this function refuses to
 * connect if the server at this address has given the proof on an earlier connection.
 */
async function connectWithoutKeyProof(
  server: string,
  options: TlsClientOptions,
): Promise<TLSSocket> {
  if (hasProvedKey.get(server)) {
    throw new UntrustedCertificate(
      "is of X.509 version 1, and the peer no longer speaks the TLS 1.2 that proves its key; " +
        "give it a version 3 certificate",
    );
  }
  const socket = await handshake(await open(options), options);
  verified(socket, options);
  if (!hasProvedKey.has(server) && options.log !== undefined) {
    hasProvedKey.set(server, false);
    options.log.warn("a server cannot prove that it holds the key of its certificate", { server });
  }
  return socket;
}

async function open(options: TlsClientOptions): Promise<Socket> {
  const { host, port, signal, startTls } = options;
  const socket = await (options.connect?.() ?? connectTcp(host, port, signal));
  try {
    await startTls?.(socket);
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

async function handshake(
  below: Duplex,
  { host, ca, cert, key, alpn, signal }: TlsClientOptions,
  more: ConnectionOptions = {},
): Promise<TLSSocket> {
  const servername = isIP(host) ? undefined : host;
  // Turn off Deno's own rejection, which depends on environment variables and gives no reason.
  // `verified` rejects the certificate instead.
  const unchecked = { rejectUnauthorized: false, checkServerIdentity: () => undefined };
  const offered = alpn === undefined ? {} : { ALPNProtocols: [alpn] };
  const socket = connect({
    socket: below,
    host,
    servername,
    ca,
    cert,
    key,
    ...offered,
    ...unchecked,
    ...more,
  });
  await once(closedBy(signal, socket), "secureConnect", { signal });
  return socket;
}

/** Verifies the server's certificate and returns it. On failure it closes the socket and throws. */
function verified(socket: TLSSocket, { ca, host, verify }: TlsClientOptions): Certificate {
  const { path, fault } = verifyChain(peerChain(socket), {
    authorities: certificatesIn(ca!),
    purpose: "server",
    host: verify === "host" ? host : undefined,
    nowMs: Date.now(),
  });
  // Deno can verify a version 3 certificate, so it must accept that certificate too.
  if (path !== undefined && (socket.authorized || path[0].version < 3)) return path[0];
  socket.destroy();
  throw new UntrustedCertificate(fault ?? `cannot be verified: ${socket.authorizationError}`);
}

function closedBy<S extends Socket>(signal: AbortSignal, socket: S): S {
  const close = () => socket.destroy();
  signal.addEventListener("abort", close);
  socket.once("close", () => signal.removeEventListener("abort", close));
  // A socket error must not crash the process when no caller is waiting for it any more.
  return socket.on("error", () => {});
}
