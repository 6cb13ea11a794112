/**
 * Opens all outgoing TLS connections. The caller gets the socket only after the server has been
 * verified, so no credential can be sent earlier. No environment variable can turn the verification
 * off.
 */
import { once } from "node:events";
import { isIP, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { connect, type ConnectionOptions, type TLSSocket } from "node:tls";
import { errorText, type Log } from "../log/log.ts";
import { closedBy, connectTcp } from "../net/connect.ts";
import { type Authorities, authoritiesIn, systemAuthorities } from "./authorities.ts";
import { type Certificate, readCertificate } from "./certificate.ts";
import { HandshakeRecorder } from "./key_proof.ts";
import { isProvedByHandshake, runtimeCanJudge } from "./runtime_checks.ts";
import { peerChain, verifyChain } from "./verifier.ts";

interface TlsClientOptions {
  readonly host: string;
  readonly port: number;
  /**
   * What to verify: `host` checks the chain and the host name, `chain` accepts any host name, `key`
   * accepts any certificate whose key the server holds, and `nothing` only encrypts.
   */
  readonly verify: "host" | "chain" | "key" | "nothing";
  /** Accepts a server whose proof of its key cannot be checked. A wrong proof is always refused. */
  readonly allowUnprovedServer?: boolean;
  /** `ca`, `cert` and `key` are PEM texts. Without `ca`, the system's authorities are trusted. */
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  /** Cancels the attempt, or closes the connection if it is already open. */
  readonly signal: AbortSignal;
  /**
   * Asks the server to switch to TLS, for a protocol that starts unencrypted, such as PostgreSQL's.
   * It is called on each new TCP connection, before the TLS handshake.
   */
  readonly startTls?: (socket: Socket) => Promise<void>;
  /** Opens the TCP connection, for example through a proxy. By default it is a direct connection. */
  readonly connect?: () => Promise<Socket>;
  readonly alpn?: string;
  readonly log?: Log;
}

class UntrustedCertificate extends Error {
  constructor(fault: string) {
    super(`the peer's certificate ${fault}`);
  }
}

/** Thrown when Deno alone refuses a certificate. */
class RefusedByRuntime extends UntrustedCertificate {}

/** `ca` is what Deno is given, and `authorities` is what the broker's own verifier trusts. */
interface Attempt extends TlsClientOptions {
  /** Undefined if any certificate will do. */
  readonly authorities: Authorities | undefined;
}

/** The unproved servers that the log has named. They all come from the configuration. */
const warnedOf = new Set<string>();

/** @throws UntrustedCertificate, or the error of the connection or of `startTls` */
export async function connectTls(options: TlsClientOptions): Promise<TLSSocket> {
  if (options.verify === "nothing") return await handshake(await open(options), options);
  if (options.verify === "key") {
    return await connectVerified({ ...options, authorities: undefined });
  }
  const ca = options.ca ?? systemAuthorities();
  const authorities = authoritiesIn(ca);
  const used = authorities.usedFor(serverOf(options));
  try {
    return await connectVerified({ ...options, authorities, ca: used ?? ca });
  } catch (error) {
    if (used === undefined || !(error instanceof RefusedByRuntime)) throw error;
    // The server may have changed to another of the trusted authorities.
    return await connectVerified({ ...options, authorities, ca });
  }
}

async function connectVerified(options: Attempt): Promise<TLSSocket> {
  const socket = await handshake(await open(options), options);
  if (isProvedByHandshake(await verified(socket, options))) return stillOpen(socket);
  socket.destroy();
  return await connectWithKeyProof(options);
}

/**
 * Connects to a server for which Deno does not check that it holds the key of its certificate. This
 * function checks that itself, which is possible only in TLS 1.2.
 */
async function connectWithKeyProof(options: Attempt): Promise<TLSSocket> {
  const recorder = new HandshakeRecorder(await open(options));
  let socket: TLSSocket;
  try {
    socket = await handshake(recorder, options, { maxVersion: "TLSv1.2" });
  } catch (error) {
    recorder.destroy();
    options.signal.throwIfAborted();
    if (options.allowUnprovedServer) return await connectWithoutKeyProof(options);
    // An impostor would refuse TLS 1.2 on purpose, to avoid the proof.
    throw new UntrustedCertificate(
      "is of X.509 version 1 or unusually encoded, so only TLS 1.2 can prove that the peer holds " +
        "its key; give the peer a new version 3 certificate, let it speak TLS 1.2, or set " +
        `allow_unproved_server to true. TLS 1.2 failed: ${errorText(error)}`,
    );
  }
  if (await recorder.provesKeyOf(await verified(socket, options))) return stillOpen(socket);
  socket.destroy();
  throw new UntrustedCertificate("is valid, but the peer does not hold its key");
}

async function connectWithoutKeyProof(options: Attempt): Promise<TLSSocket> {
  const server = serverOf(options);
  const socket = await handshake(await open(options), options);
  await verified(socket, options);
  if (options.log !== undefined && !warnedOf.has(server)) {
    warnedOf.add(server);
    options.log.warn("a server cannot prove that it holds the key of its certificate", { server });
  }
  return stillOpen(socket);
}

/** A connection can end while a library is loaded for its check, and no caller has seen that. */
function stillOpen(socket: TLSSocket): TLSSocket {
  if (!socket.destroyed) return socket;
  throw socket.errored ?? new Error("the connection ended after the handshake");
}

function serverOf({ host, port }: TlsClientOptions): string {
  return `${host}:${port}`;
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
  // Deno asks for the whole chain by itself, which `peerChain` says is not safe.
  socket.getPeerCertificate = socket.getPeerCertificate.bind(socket, false) as never;
  await once(closedBy(signal, socket), "secureConnect", { signal });
  return socket;
}

/** On failure it closes the socket and throws. */
async function verified(socket: TLSSocket, options: Attempt): Promise<Certificate> {
  try {
    return await trustedCertificate(socket, options);
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

async function trustedCertificate(socket: TLSSocket, options: Attempt): Promise<Certificate> {
  const { authorities, host, verify } = options;
  const chain = peerChain(socket);
  const anyone = authorities === undefined && chain.length > 0 && readCertificate(chain[0]);
  if (anyone) return anyone;
  const { path, fault } = await verifyChain(chain, {
    authorities: authorities?.all ?? [],
    purpose: "server",
    host: verify === "host" ? host : undefined,
    nowMs: Date.now(),
  });
  if (path === undefined) throw new UntrustedCertificate(fault);
  if (!socket.authorized && isProvedByHandshake(path[0]) && runtimeCanJudge(path)) {
    throw new RefusedByRuntime(`cannot be verified: ${socket.authorizationError}`);
  }
  authorities?.noteUse(serverOf(options), path.at(-1)!);
  return path[0];
}
