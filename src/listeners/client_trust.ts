/**
 * Decides which client certificates a listener trusts. The check runs during the TLS handshake, and
 * again after a configuration reload.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { type Certificate, readCertificate } from "../platform/tls/certificate.ts";
import { type DerValue, expect, NotDer, SEQUENCE, valuesIn } from "../platform/tls/der.ts";
import { verifyChain } from "../platform/tls/verifier.ts";

const INTEGER = 0x02;
/** The DER tags of UTCTime and GeneralizedTime. */
const TIME_TAGS = [0x17, 0x18];
const REVOCATION_LIST = /-----BEGIN X509 CRL-----([^-]+)-----END X509 CRL-----/g;

/**
 * The data needed to check, after a configuration reload, that a client certificate is still
 * trusted. It is small enough to be stored with a session.
 */
export interface CertificateProof {
  /**
   * Identifies the CAs that verified the client certificate. Each entry is the digest of a public
   * key from `client_ca_file`.
   */
  readonly authorities: readonly string[];
  /** The issuer and serial number of the certificate and of each intermediate certificate. */
  readonly serials: readonly string[];
}

export interface VerifiedCertificate {
  readonly proof: CertificateProof;
  /**
   * The period in which the certificate and all its intermediates are valid, in milliseconds since
   * 1970.
   */
  readonly notBefore: number;
  readonly notAfter: number;
}

/** The contents of a file of certificate revocation lists. */
export interface Revocations {
  /** The issuer and serial number of each revoked certificate. */
  readonly serials: ReadonlySet<string>;
  /** The time at which each issuer's newest revocation list expires, in milliseconds since 1970. */
  readonly expiries: ReadonlyMap<string, number>;
}

export const NO_REVOCATIONS: Revocations = { serials: new Set(), expiries: new Map() };

export class ClientTrust {
  /**
   * The digests of the public keys of the trusted CAs. Keys are compared, and not certificates, so
   * that a CA with a renewed certificate is still recognised.
   */
  readonly #keys: ReadonlySet<string>;

  constructor(
    private readonly authorities: readonly Certificate[],
    private readonly revoked: Revocations,
    private readonly requireCrl = false,
  ) {
    this.#keys = new Set(authorities.map(({ der }) => fieldsOf(der).key));
  }

  /**
   * Verifies the certificate chain that a client sent, with the client's own certificate first.
   * @return the verified certificate, or the reason for refusing it, such as "is not of X.509
   *   version 3"
   */
  verify(chain: readonly Uint8Array[], nowMs: number): VerifiedCertificate | string {
    const { authorities } = this;
    const { path, fault } = verifyChain(chain, {
      authorities,
      purpose: "client",
      host: undefined,
      nowMs,
    });
    if (path === undefined) return fault;
    // For a certificate older than version 3, Deno does not check that the client holds its private
    // key.
    if (path[0].version < 3) return "is not of X.509 version 3";
    // A revoked certificate that the client sent counts even where a shorter path avoids it.
    const serials = chain.filter(readCertificate).map((der) => fieldsOf(der).serial);
    const dated = path.length > 1 ? path.slice(0, -1) : path;
    return {
      proof: { authorities: [fieldsOf(path.at(-1)!.der).key], serials: [...new Set(serials)] },
      notBefore: Math.max(...dated.map(({ notBefore }) => notBefore)),
      notAfter: Math.min(...dated.map(({ notAfter }) => notAfter)),
    };
  }

  /**
   * Enforces the setting `require_crl`: a client certificate's issuer must have an unexpired
   * revocation list. Returns the reason for refusing the certificate, or undefined if it is
   * acceptable.
   */
  withoutList({ serials: [own] }: CertificateProof, nowMs: number): string | undefined {
    if (!this.requireCrl) return undefined;
    const expiry = this.revoked.expiries.get(own.split(":")[0]);
    if (expiry === undefined) return "crl_file has no list from the issuer of the certificate";
    return nowMs <= expiry ? undefined : "the issuer's list in crl_file has expired";
  }

  /** Returns the reason why a certificate is no longer trusted, or undefined if it still is. */
  withdrawn({ authorities, serials }: CertificateProof): string | undefined {
    if (serials.some((serial) => this.revoked.serials.has(serial))) {
      return "the certificate is revoked by crl_file";
    }
    return authorities.every((key) => this.#keys.has(key))
      ? undefined
      : "the authority of the certificate is no longer in client_ca_file";
  }
}

/**
 * Reads a PEM text of revocation lists (CRLs). Returns undefined if the text has no list, or has a
 * damaged list. The operator provides the file, so the signatures of the lists are not checked.
 */
export function revokedBy(pem: string): Revocations | undefined {
  const lists = [...pem.matchAll(REVOCATION_LIST)].map(([, text]) => Buffer.from(text, "base64"));
  if (lists.length === 0 || lists.length < pem.split("-----BEGIN X509 CRL").length - 1) {
    return undefined;
  }
  try {
    const expiries = new Map(lists.map(expiryOf).sort(([, a], [, b]) => a < b ? -1 : 1));
    return { serials: new Set(lists.flatMap(serialsOf)), expiries };
  } catch (error) {
    if (error instanceof NotDer) return undefined;
    throw error;
  }
}

/**
 * Returns the issuer and the expiry time (`nextUpdate`) of a certificate revocation list. The time
 * is Infinity if the list has none.
 */
function expiryOf(list: Uint8Array): [issuer: string, expiryMs: number] {
  const fields = signedFields(list);
  const [_algorithm, issuer] = fields.filter(({ tag }) => tag === SEQUENCE);
  const [_thisUpdate, next] = fields.filter(({ tag }) => TIME_TAGS.includes(tag));
  return [digest(list, expect(issuer, SEQUENCE)), next ? timeOf(list, next) : Infinity];
}

/** Converts a DER time to milliseconds since 1970. A UTCTime has a year from 1950 to 2049. */
function timeOf(der: Uint8Array, { from, to }: DerValue): number {
  const text = new TextDecoder().decode(der.subarray(from, to));
  const full = text.length === 13 ? (text < "50" ? "20" : "19") + text : text;
  return Date.parse(full.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)/, "$1-$2-$3T$4:$5:"));
}

function serialsOf(list: Uint8Array): string[] {
  const [_algorithm, issuer, entries] = signedFields(list).filter(({ tag }) => tag === SEQUENCE);
  const by = digest(list, expect(issuer, SEQUENCE));
  if (entries === undefined) return [];
  return valuesIn(list, entries).map((entry) => serial(list, by, valuesIn(list, entry)[0]));
}

function fieldsOf(certificate: Uint8Array): { readonly serial: string; readonly key: string } {
  const fields = signedFields(certificate);
  const [_algorithm, issuer, _validity, _subject, key] = fields.filter(({ tag }) =>
    tag === SEQUENCE
  );
  const number = fields.find(({ tag }) => tag === INTEGER);
  return {
    serial: serial(certificate, digest(certificate, issuer), number),
    key: digest(certificate, key),
  };
}

function signedFields(der: Uint8Array): DerValue[] {
  const [whole] = valuesIn(der, { tag: SEQUENCE, from: 0, to: der.length });
  const [signed] = valuesIn(der, expect(whole, SEQUENCE));
  return valuesIn(der, expect(signed, SEQUENCE));
}

function serial(der: Uint8Array, issuer: string, number: DerValue | undefined): string {
  const { from, to } = expect(number, INTEGER);
  return `${issuer}:${Buffer.from(der.subarray(from, to)).toString("hex")}`;
}

function digest(der: Uint8Array, { from, to }: DerValue): string {
  return createHash("sha256").update(der.subarray(from, to)).digest("base64").slice(0, 22);
}
