import { createHash } from "node:crypto";
import { EventEmitter } from "node:events";
import type { Server, TLSSocket } from "node:tls";
import { nodeTls } from "../../platform/late_modules.ts";
import { Reason, type ReasonCode } from "../../broker/refusals/reason.ts";
import type { TlsConfiguration } from "../../config/configuration.ts";
import { errorText } from "../../platform/log/log.ts";
import { certificateName } from "../../platform/tls/certificate_name.ts";
import { isFailedKeyProof, KEY_PROOF_FAULT } from "../../platform/tls/runtime_checks.ts";
import { peerChain } from "../../platform/tls/verifier.ts";
import type { ByteLink } from "../byte_link.ts";
import { LinkDuplex } from "./link_duplex.ts";
import type { TlsMaterial } from "./files.ts";
import { handshakeDutyCycle } from "./duty_cycle.ts";
import { TlsLink } from "./link.ts";
import type { CertificateProof, ClientTrust, VerifiedCertificate } from "./client_trust.ts";

const REMEMBERED_CERTIFICATES = 10_000;

/** Deno's own timeout is set high so that the listener's `connect_timeout` applies first. */
const HANDSHAKE_TIMEOUT_MS = 3_600_000;

interface Secured {
  readonly link: TlsLink;
  /** The user name from the client's certificate, if it has one. */
  readonly name: string | undefined;
  /** True if the client presented a certificate and it was verified. */
  readonly certificate: boolean;
  readonly proof?: CertificateProof;
}

interface NotSecured {
  readonly refused: string;
  /** For the metric of refused connections. Undefined if the connection was simply lost. */
  readonly code: ReasonCode | undefined;
}

/**
 * Terminates TLS for one listener. Deno checks a client's certificate first. The broker then checks
 * it again, and trusts only the CAs in `client_ca_file`.
 *
 * When a client resumes a TLS session, Deno skips its check, even if the session began on another
 * listener. So this class accepts a resumed session only if the client's certificate was verified
 * against this listener's current CAs.
 */
export class TlsTerminator {
  readonly #server: Server;
  /**
   * The certificates verified against the current CAs, by fingerprint, least recently used first.
   */
  #verified = new Map<string, VerifiedCertificate>();
  trust: ClientTrust;

  constructor(private readonly tls: TlsConfiguration, material: TlsMaterial) {
    this.trust = material.trust;
    this.#server = nodeTls().createServer({
      ...material.context,
      requestCert: tls.clientCaFile !== undefined,
      rejectUnauthorized: tls.requireCertificate,
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    });
    keepAuthoritiesOutOfChain(this.#server);
    // `secure` handles the events of each handshake itself. A connection that reaches this handler
    // has no owner.
    this.#server.on("secureConnection", (socket) => socket.destroy());
  }

  /** Open connections are not affected. */
  renew(material: TlsMaterial): void {
    this.#server.setSecureContext(material.context);
    keepAuthoritiesOutOfChain(this.#server);
    if (material.trust !== this.trust) this.#verified = new Map();
    this.trust = material.trust;
  }

  /**
   * Closes `link` if the handshake fails. The caller can cancel the handshake by closing `link`.
   * The promise never rejects.
   */
  secure(link: ByteLink): Promise<Secured | NotSecured> {
    const below = new LinkDuplex(link);
    const verified = this.#verified;
    const { trust } = this;
    return new Promise((resolve) => {
      const refuse = (refused: string, code: ReasonCode | undefined) => {
        below.destroy();
        resolve({ refused, code });
      };
      // Wait one event-loop turn, because a handshake error, which is the better reason, is
      // reported just after the close.
      const ended = () =>
        void setImmediate(refuse, "the connection ended during the handshake", undefined);
      below.on("error", (error) => refuse(errorText(error), undefined));
      below.on("end", ended);
      below.on("close", ended);
      // The server's events do not identify their connection. Each connection therefore gets its
      // own object that inherits from the server and overrides only `emit`.
      const server = Object.create(this.#server) as Server;
      server.emit = (event: string | symbol, ...about: unknown[]): boolean => {
        if (event === "secureConnection") {
          below.off("end", ended);
          below.off("close", ended);
          this.#admit(about[0] as TLSSocket, below, verified, trust)
            .then(resolve, (error) => refuse(errorText(error), undefined));
        } else if (event === "tlsClientError") {
          const why = failure(about[0], about[1]);
          refuse(why, /certificate/i.test(why) ? Reason.NotAuthorized : Reason.ProtocolError);
        }
        return true;
      };
      const begin = () => beginHandshake(server, below);
      below.opened()
        .then((opened) => opened && handshakeDutyCycle.begin(begin, () => link.closed === true))
        .then((hasBegun) => hasBegun || ended())
        .catch((error) => refuse(errorText(error), undefined));
    });
  }

  /**
   * A reload can change the trusted CAs during a handshake, so both the earlier (`trust`) and the
   * current CAs must accept the certificate.
   */
  async #admit(
    socket: TLSSocket,
    below: LinkDuplex,
    verified: Map<string, VerifiedCertificate>,
    trust: ClientTrust,
  ): Promise<Secured | NotSecured> {
    // The link comes first, so that it sees a connection end while the certificate is checked.
    const link = new TlsLink(socket, below);
    const refuse = (refused: string): NotSecured => {
      socket.destroy();
      below.destroy();
      return { refused, code: Reason.NotAuthorized };
    };
    const secured = (name: string | undefined, certificate: boolean): Secured => ({
      link,
      name,
      certificate,
    });
    if (this.tls.clientCaFile === undefined) return secured(undefined, false);
    const chain = peerChain(socket);
    const [der] = chain;
    if (der === undefined) {
      return this.tls.requireCertificate
        ? refuse("the client showed no certificate")
        : secured(undefined, false);
    }
    const found = await verifyClient(socket, chain, trust, verified);
    if (typeof found === "string") return refuse(found);
    const { proof } = found;
    const withdrawn = this.trust.withdrawn(proof) ?? this.trust.withoutList(proof, Date.now());
    return withdrawn === undefined
      ? { ...secured(certificateName(der, this.tls.nameFrom), true), proof }
      : refuse(withdrawn);
  }
}

/** The part of Deno's TLS server that its types leave out. */
interface ServerWithContext {
  readonly _sharedCreds: { readonly context: { ca?: readonly object[] } };
}

/**
 * For each connection Deno reads `ca` twice: first to append it to the chain that it sends, and then
 * to verify the client. It is shown the authorities only the second time. If that order changes,
 * Deno refuses every client.
 */
function keepAuthoritiesOutOfChain(server: Server): void {
  const { context } = (server as unknown as ServerWithContext)._sharedCreds;
  const authorities = context.ca?.join("\n");
  if (authorities === undefined) return;
  // The getter runs once for each connection, when Deno copies the context.
  Object.defineProperty(context, "ca", {
    get() {
      let readings = 0;
      return [{ toString: () => readings++ === 0 ? "" : authorities }];
    },
  });
}

/** The parts of Deno's TLS socket that its types leave out. */
interface StartingSocket {
  _start(): void;
  _rejectUnauthorized: boolean;
}

/**
 * Starts a handshake in which Deno demands a certificate, if one is required, but leaves its refusal
 * to `#admit`. One option governs both, and the server shows its socket only to `_start`. If that
 * changes, Deno refuses the few valid chains that it cannot judge.
 */
function beginHandshake(server: Server, below: LinkDuplex): void {
  const prototype = nodeTls().TLSSocket.prototype as unknown as StartingSocket;
  const start = prototype._start;
  prototype._start = function (this: StartingSocket) {
    start.call(this);
    this._rejectUnauthorized = false;
  };
  try {
    EventEmitter.prototype.emit.call(server, "connection", below);
  } finally {
    prototype._start = start;
  }
}

/**
 * A string is the reason for refusal. The result is cached in `verified`, so the signatures are not
 * checked again when the client reconnects.
 */
async function verifyClient(
  socket: TLSSocket,
  chain: readonly Uint8Array[],
  trust: ClientTrust,
  verified: Map<string, VerifiedCertificate>,
): Promise<VerifiedCertificate | string> {
  const now = Date.now();
  const fingerprint = createHash("sha256").update(chain[0]).digest("base64");
  const known = verified.get(fingerprint);
  const isCurrent = known !== undefined && known.notBefore <= now && now <= known.notAfter;
  if (socket.isSessionReused() && !isCurrent) {
    return known === undefined
      ? "the client resumed a session whose certificate this listener has not verified"
      : "the client resumed a session whose certificate has expired";
  }
  // A client whose intermediate certificate was revoked may reconnect with a different chain.
  const holds = socket.authorized && isCurrent && trust.withdrawn(known.proof) === undefined;
  const found = holds ? known : await trust.verify(chain, now);
  if (!socket.authorized && (typeof found === "string" || !found.overrulesRuntime)) {
    return unverified(socket.authorizationError);
  }
  if (typeof found === "string") return `the client's certificate was not verified: it ${found}`;
  verified.delete(fingerprint);
  verified.set(fingerprint, found);
  if (verified.size > REMEMBERED_CERTIFICATES) {
    const [oldest] = verified.keys();
    verified.delete(oldest);
  }
  return found;
}

function failure(error: unknown, socket: unknown): string {
  const why = (socket as TLSSocket | undefined)?.authorizationError;
  if (why) return unverified(why);
  if (isFailedKeyProof(error)) return `the client's certificate ${KEY_PROOF_FAULT}`;
  const text = errorText(error);
  return /InvalidContentType/.test(text) ? `the client does not speak TLS: ${text}` : text;
}

/**
 * Deno gives the same error for every cause, so the message lists the likely causes. One cause is
 * an X.509 version 1 certificate. `openssl x509 -req` creates one if no extensions are given.
 */
function unverified(why: unknown): string {
  return `the client's certificate was not verified: ${why}; it has to be of X.509 version 3, not expired, ` +
    "and signed by an authority of client_ca_file";
}
