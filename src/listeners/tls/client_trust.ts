/**
 * Decides which client certificates a listener trusts. The check runs during the TLS handshake, and
 * again after a configuration reload.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { type Certificate, readCertificate } from "../../platform/tls/certificate.ts";
import { type DerValue, expect, ifDer, SEQUENCE, valuesIn } from "../../platform/tls/der.ts";
import { DistinguishedName } from "../../platform/tls/distinguished_name.ts";
import { runtimeCanJudge } from "../../platform/tls/runtime_checks.ts";
import { verifyChain } from "../../platform/tls/verifier.ts";

const INTEGER = 0x02;
const TIME_TAGS = [0x17, 0x18];
const REVOCATION_LIST = /-----BEGIN X509 CRL-----([^-]+)-----END X509 CRL-----/g;

/**
 * What is needed to check after a reload that a client certificate is still trusted. It is small
 * enough to be stored with a session.
 */
export interface CertificateProof {
  /** The digests of the public keys of the CAs that verified the certificate. */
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
  /** True if Deno refuses this chain although it is valid. */
  readonly overrulesRuntime: boolean;
}

export interface Revocations {
  /** The issuer and serial number of each revoked certificate. */
  readonly serials: ReadonlySet<string>;
  /** The time at which each issuer's newest revocation list expires, in milliseconds since 1970. */
  readonly expiries: ReadonlyMap<string, number>;
  readonly issuers: readonly DistinguishedName[];
}

export const NO_REVOCATIONS: Revocations = { serials: new Set(), expiries: new Map(), issuers: [] };

export class ClientTrust {
  /**
   * Digests of keys, not of certificates, so that a CA with a renewed certificate is recognised.
   */
  readonly #keys: ReadonlySet<string>;
  /**
   * Sessions of earlier versions name an issuer by the digest of its name's bytes. This map gives
   * today's digest for those.
   */
  readonly #issuers: ReadonlyMap<string, string>;

  constructor(
    private readonly authorities: readonly Certificate[],
    private readonly revoked: Revocations,
    private readonly requireCrl = false,
  ) {
    this.#keys = new Set(authorities.map(keyOf));
    const names = [...authorities.map(({ subject }) => subject), ...revoked.issuers];
    this.#issuers = new Map(names.map((name) => [digest(name.bytes), issuerId(name)]));
  }

  /** `chain` has the client's own certificate first. A string is the reason for refusing it. */
  async verify(chain: readonly Uint8Array[], nowMs: number): Promise<VerifiedCertificate | string> {
    const { authorities } = this;
    const { path, fault } = await verifyChain(chain, {
      authorities,
      purpose: "client",
      host: undefined,
      nowMs,
    });
    if (path === undefined) return fault;
    if (path[0].version < 3) return "is not of X.509 version 3";
    // A revoked certificate counts if the client sent it, even where a shorter path avoids it.
    const serials = this.#withIssuers(chain.flatMap((der) => readCertificate(der) ?? []))
      .map(({ issuer, serial }) => `${issuerId(issuer)}:${serial}`);
    const dated = path.length > 1 ? path.slice(0, -1) : path;
    return {
      proof: { authorities: [keyOf(path.at(-1)!)], serials: [...new Set(serials)] },
      notBefore: Math.max(...dated.map(({ notBefore }) => notBefore)),
      notAfter: Math.min(...dated.map(({ notAfter }) => notAfter)),
      overrulesRuntime: !runtimeCanJudge(path),
    };
  }

  /** Adds the configured CAs above the chain, because an intermediate one can be revoked too. */
  #withIssuers(chain: readonly Certificate[]): readonly Certificate[] {
    const last = chain.at(-1)!;
    const issuer = this.authorities.find(({ subject }) => subject.equals(last.issuer));
    const ends = last.isSelfIssued || issuer === undefined || chain.includes(issuer);
    return ends ? chain : this.#withIssuers([...chain, issuer]);
  }

  /** Enforces `require_crl`. Returns the reason for refusing the certificate, or undefined. */
  withoutList({ serials: [own] }: CertificateProof, nowMs: number): string | undefined {
    if (!this.requireCrl) return undefined;
    const expiry = this.revoked.expiries.get(own.split(":")[0]);
    if (expiry === undefined) return "crl_file has no list from the issuer of the certificate";
    return nowMs <= expiry ? undefined : "the issuer's list in crl_file has expired";
  }

  /** Returns the reason why a certificate is no longer trusted, or undefined if it still is. */
  withdrawn({ authorities, serials }: CertificateProof): string | undefined {
    const isRevoked = (entry: string) =>
      this.revoked.serials.has(entry.replace(/^[^:]*/, (id) => this.#issuers.get(id) ?? id));
    if (serials.some(isRevoked)) return "the certificate is revoked by crl_file";
    return authorities.every((key) => this.#keys.has(key))
      ? undefined
      : "the authority of the certificate is no longer in client_ca_file";
  }
}

/**
 * Returns undefined if the text has no list, or has a damaged list. The operator provides the file,
 * so the signatures of the lists are not checked.
 */
export function revokedBy(pem: string): Revocations | undefined {
  const lists = [...pem.matchAll(REVOCATION_LIST)].map(([, text]) => Buffer.from(text, "base64"));
  if (lists.length === 0 || lists.length < pem.split("-----BEGIN X509 CRL").length - 1) {
    return undefined;
  }
  return ifDer(() => {
    const read = lists.map(readList).sort((a, b) => a.expiryMs < b.expiryMs ? -1 : 1);
    return {
      serials: new Set(read.flatMap(({ serials }) => serials)),
      expiries: new Map(read.map(({ issuer, expiryMs }) => [issuerId(issuer), expiryMs])),
      issuers: read.map(({ issuer }) => issuer),
    };
  });
}

/** `expiryMs` is the list's `nextUpdate`, or Infinity if it has none. */
function readList(list: Buffer) {
  const fields = signedFields(list);
  const [_algorithm, name, entries] = fields.filter(({ tag }) => tag === SEQUENCE);
  const [_thisUpdate, next] = fields.filter(({ tag }) => TIME_TAGS.includes(tag));
  const issuer = new DistinguishedName(list, name);
  const id = issuerId(issuer);
  const serials = (entries === undefined ? [] : valuesIn(list, entries)).map((entry) => {
    const { from, to } = expect(valuesIn(list, entry)[0], INTEGER);
    return `${id}:${list.toString("hex", from, to)}`;
  });
  return { issuer, serials, expiryMs: next ? timeOf(list, next) : Infinity };
}

/** Returns milliseconds since 1970. A UTCTime has a year from 1950 to 2049. */
function timeOf(der: Uint8Array, { from, to }: DerValue): number {
  const text = new TextDecoder().decode(der.subarray(from, to));
  const full = text.length === 13 ? (text < "50" ? "20" : "19") + text : text;
  return Date.parse(full.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)/, "$1-$2-$3T$4:$5:"));
}

function signedFields(der: Uint8Array): DerValue[] {
  const [whole] = valuesIn(der, { tag: SEQUENCE, from: 0, to: der.length });
  const [signed] = valuesIn(der, expect(whole, SEQUENCE));
  return valuesIn(der, expect(signed, SEQUENCE));
}

function keyOf({ publicKey }: Certificate): string {
  const [{ from, to }] = valuesIn(publicKey, { tag: SEQUENCE, from: 0, to: publicKey.length });
  return digest(publicKey.subarray(from, to));
}

function issuerId({ comparable }: DistinguishedName): string {
  return digest(comparable);
}

function digest(content: Uint8Array | string): string {
  return createHash("sha256").update(content).digest("base64").slice(0, 22);
}
