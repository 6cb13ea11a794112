import { createHash } from "node:crypto";
import { EventEmitter } from "node:events";
import { createServer, type Server, type TLSSocket } from "node:tls";
import { Reason, type ReasonCode } from "../broker/refusals/reason.ts";
import type { TlsConfiguration } from "../config/configuration.ts";
import { errorText } from "../platform/log.ts";
import { certificateName } from "../platform/tls/certificate_name.ts";
import { peerChain } from "../platform/tls/verifier.ts";
import type { ByteLink } from "./byte_link.ts";
import { LinkDuplex } from "./link_duplex.ts";
import type { TlsMaterial } from "./tls_files.ts";
import { handshakeTurns } from "./turns.ts";
import { TlsLink } from "./tls_link.ts";
import type { CertificateProof, ClientTrust, VerifiedCertificate } from "./client_trust.ts";

/** Certificates that a listener remembers to have verified; the longest unseen goes first. */
const REMEMBERED_CERTIFICATES = 10_000;

/** The runtime's own end of a handshake; a listener's `connect_timeout` comes before it. */
const HANDSHAKE_TIMEOUT_MS = 3_600_000;

/** A handshake that was completed. */
export interface Secured {
  readonly link: TlsLink;
  /** Undefined: there was no certificate, or it names nobody. */
  readonly name: string | undefined;
  /** There was a certificate, and it was verified. */
  readonly certificate: boolean;
  readonly proof?: CertificateProof;
}

/** Why there is no connection: the end of a sentence. */
export interface NotSecured {
  readonly refused: string;
  /** What the refusal is; undefined when the connection ended by itself. */
  readonly code: ReasonCode | undefined;
}

/**
 * TLS of one listener. A client's certificate has to pass both the runtime and the shared verifier, against
 * `client_ca_file` alone.
 *
 * Sessions need care: a ticket of any TLS server in this process is resumed by every other one, with the
 * certificate it was made with and no verification at all. So where certificates count, a resumed
 * session is taken only when this listener itself has verified that very certificate, under the authorities
 * that are in force.
 */
export class TlsTerminator {
  readonly #server: Server;
  /** Fingerprints verified under the authorities in force, in the order in which they were last seen. */
  #verified = new Map<string, VerifiedCertificate>();
  trust: ClientTrust;

  constructor(private readonly tls: TlsConfiguration, material: TlsMaterial) {
    this.trust = material.trust;
    this.#server = createServer({
      ...material.context,
      requestCert: tls.clientCaFile !== undefined,
      rejectUnauthorized: tls.requireCertificate,
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    });
    // Every handshake has a listener of its own (`secure`); a connection that ends here has none.
    this.#server.on("secureConnection", (socket) => socket.destroy());
  }

  /** Later handshakes use these; what is open stays as it is. */
  renew(material: TlsMaterial): void {
    this.#server.setSecureContext(material.context);
    this.#verified = new Map();
    this.trust = material.trust;
  }

  /** The handshake, over `link`, which is closed when it fails. Ends when `link` does. Never rejects. */
  secure(link: ByteLink): Promise<Secured | NotSecured> {
    const below = new LinkDuplex(link);
    const verified = this.#verified;
    const { trust } = this;
    return new Promise((resolve) => {
      const refuse = (refused: string, code: ReasonCode | undefined) => {
        below.destroy();
        resolve({ refused, code });
      };
      // What ended it, where it was the handshake itself, is said just after.
      const ended = () =>
        void setImmediate(refuse, "the connection ended during the handshake", undefined);
      below.on("error", (error) => refuse(errorText(error), undefined));
      below.on("end", ended);
      below.on("close", ended);
      // The server's events do not say which connection they are about, so each connection is given to
      // a stand-in that inherits everything but where its events go.
      const server = Object.create(this.#server) as Server;
      server.emit = (event: string | symbol, ...about: unknown[]): boolean => {
        if (event === "secureConnection") {
          below.off("end", ended);
          below.off("close", ended);
          resolve(this.#admit(about[0] as TLSSocket, below, verified, trust));
        } else if (event === "tlsClientError") {
          const why = failure(about[0], about[1]);
          refuse(why, /certificate/i.test(why) ? Reason.NotAuthorized : Reason.ProtocolError);
        }
        return true;
      };
      const begin = () => EventEmitter.prototype.emit.call(server, "connection", below);
      below.opened()
        .then((opened) => opened ? handshakeTurns.run(begin) : ended())
        .catch((error) => refuse(errorText(error), undefined));
    });
  }

  /** `trust` was in force when the handshake began; a reload may have come since. */
  #admit(
    socket: TLSSocket,
    below: LinkDuplex,
    verified: Map<string, VerifiedCertificate>,
    trust: ClientTrust,
  ): Secured | NotSecured {
    const refuse = (refused: string): NotSecured => {
      socket.on("error", () => {});
      socket.destroy();
      below.destroy();
      return { refused, code: Reason.NotAuthorized };
    };
    const secured = (name: string | undefined, certificate: boolean): Secured => ({
      link: new TlsLink(socket, below),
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
    const found = verifyClient(socket, chain, trust, verified);
    if (typeof found === "string") return refuse(found);
    const { proof } = found;
    const withdrawn = this.trust.withdrawn(proof);
    return withdrawn === undefined
      ? { ...secured(certificateName(der), true), proof }
      : refuse(withdrawn);
  }
}

/**
 * Verifies a client's certificate, or returns why it is refused. `verified` remembers the result, so that
 * a client that comes again costs no second check of its signatures.
 */
function verifyClient(
  socket: TLSSocket,
  chain: readonly Uint8Array[],
  trust: ClientTrust,
  verified: Map<string, VerifiedCertificate>,
): VerifiedCertificate | string {
  if (!socket.authorized) return unverified(socket.authorizationError);
  const now = Date.now();
  const fingerprint = createHash("sha256").update(chain[0]).digest("base64");
  const known = verified.get(fingerprint);
  const isCurrent = known !== undefined && known.notBefore <= now && now <= known.notAfter;
  if (socket.isSessionReused() && !isCurrent) {
    return known === undefined
      ? "the client resumed a session whose certificate this listener has not verified"
      : "the client resumed a session whose certificate has expired";
  }
  // A client whose intermediate was revoked may come again with another chain.
  const holds = isCurrent && trust.withdrawn(known.proof) === undefined;
  const found = holds ? known : trust.verify(chain, now);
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
  const text = errorText(error);
  return /InvalidContentType/.test(text) ? `the client does not speak TLS: ${text}` : text;
}

/**
 * The runtime says the same of every certificate that it does not believe, so what may be wrong is said
 * beside it. Version 1 is what `openssl x509 -req` makes of a request without extensions.
 */
function unverified(why: unknown): string {
  return `the client's certificate was not verified: ${why}; it has to be of X.509 version 3, not expired, ` +
    "and signed by an authority of client_ca_file";
}
