/**
 * Opens all outgoing TLS connections. The caller gets the socket only after the server has been
 * verified, so no credential can be sent earlier. No environment variable can turn the verification
 * off.
 */
import { once } from "node:events";
import { isIP, type Socket } from "node:net";
import { connect, type TLSSocket } from "node:tls";
import { closedBy, connectTcp } from "../net/connect.ts";
import { type Authorities, authoritiesIn, systemAuthorities } from "./authorities.ts";
import { isFailedKeyProof, KEY_PROOF_FAULT, runtimeCanJudge } from "./runtime_checks.ts";
import { peerChain, verifyChain } from "./verifier.ts";

interface TlsClientOptions {
  readonly host: string;
  readonly port: number;
  /**
   * What to verify: `host` checks the chain and the host name, `chain` accepts any host name, and
   * `nothing` accepts any certificate. The server must always hold the key of its certificate.
   */
  readonly verify: "host" | "chain" | "nothing";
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
}

export class UntrustedCertificate extends Error {
  constructor(fault: string) {
    super(`the peer's certificate ${fault}`);
  }
}

/** Thrown when Deno alone refuses a certificate. */
class RefusedByRuntime extends UntrustedCertificate {}

/** `ca` is what Deno is given, and `authorities` is what the broker's own verifier trusts. */
interface Attempt extends TlsClientOptions {
  readonly authorities: Authorities;
}

/** @throws UntrustedCertificate, or the error of the connection or of `startTls` */
export async function connectTls(options: TlsClientOptions): Promise<TLSSocket> {
  if (options.verify === "nothing") return await handshake(options);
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
  const socket = await handshake(options);
  try {
    await verifyServer(socket, options);
  } catch (error) {
    socket.destroy();
    throw error;
  }
  // A connection can end while a library is loaded for its check, and no caller has seen that.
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

async function handshake(options: TlsClientOptions): Promise<TLSSocket> {
  const { host, ca, cert, key, alpn, signal } = options;
  const servername = isIP(host) ? undefined : host;
  // Turn off Deno's own rejection, which depends on environment variables and gives no reason.
  // `verifyServer` rejects the certificate instead.
  const unchecked = { rejectUnauthorized: false, checkServerIdentity: () => undefined };
  const offered = alpn === undefined ? {} : { ALPNProtocols: [alpn] };
  const socket = connect({
    socket: await open(options),
    host,
    servername,
    ca,
    cert,
    key,
    ...offered,
    ...unchecked,
  });
  // Deno asks for the whole chain by itself, which `peerChain` says is not safe.
  socket.getPeerCertificate = socket.getPeerCertificate.bind(socket, false) as never;
  try {
    await once(closedBy(signal, socket), "secureConnect", { signal });
  } catch (error) {
    throw isFailedKeyProof(error) ? new UntrustedCertificate(KEY_PROOF_FAULT) : error;
  }
  return socket;
}

async function verifyServer(socket: TLSSocket, options: Attempt): Promise<void> {
  const { authorities, host, verify } = options;
  const { path, fault } = await verifyChain(peerChain(socket), {
    authorities: authorities.all,
    purpose: "server",
    host: verify === "host" ? host : undefined,
    nowMs: Date.now(),
  });
  if (path === undefined) throw new UntrustedCertificate(fault);
  if (!socket.authorized && runtimeCanJudge(path)) {
    throw new RefusedByRuntime(`cannot be verified: ${socket.authorizationError}`);
  }
  authorities.noteUse(serverOf(options), path.at(-1)!);
}
