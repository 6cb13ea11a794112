/** Which client certificates a door believes: asked at the handshake, and again after a reload. */
import { Buffer } from "node:buffer";
import { createHash, X509Certificate } from "node:crypto";
import { expect, NotDer, SEQUENCE, type Value, valuesIn } from "./der.ts";

const INTEGER = 0x02;
const REVOCATION_LIST = /-----BEGIN X509 CRL-----([^-]+)-----END X509 CRL-----/g;

/** What a verified certificate leans on: short enough to be stored with a session. */
export interface CertificateProof {
  /** Keys of `client_ca_file`, as digests. */
  readonly authorities: readonly string[];
  /** Issuer and serial number of the certificate and of those between it and its authority. */
  readonly serials: readonly string[];
}

export class ClientTrust {
  /** By the digest of the key, so that an authority that is renewed stays the same one. */
  readonly #authorities: ReadonlyMap<string, X509Certificate>;

  constructor(
    authorities: readonly X509Certificate[],
    private readonly revoked: ReadonlySet<string>,
  ) {
    this.#authorities = new Map(authorities.map((one) => [fieldsOf(one.raw).key, one]));
  }

  /**
   * The proof of a chain that the runtime has verified, the client's own certificate first. The runtime
   * does not say by which authority, and a client may send any others along, so signatures are followed.
   */
  proof([own, ...above]: readonly Uint8Array[]): CertificateProof {
    const serials = [own, ...above].map((der) => fieldsOf(der).serial);
    const all = { authorities: [...this.#authorities.keys()], serials };
    if (this.#authorities.size === 1) return all;
    let signed = new X509Certificate(own);
    for (let next = 0;; next++) {
      for (const [key, authority] of this.#authorities) {
        if (signs(authority, signed)) return { authorities: [key], serials };
      }
      if (next === above.length) return all;
      const issuer = new X509Certificate(above[next]);
      if (!issuer.ca || !signs(issuer, signed)) return all;
      signed = issuer;
    }
  }

  /** Why the certificate is not believed any more; undefined while it is. */
  withdrawn({ authorities, serials }: CertificateProof): string | undefined {
    if (serials.some((serial) => this.revoked.has(serial))) {
      return "the certificate is revoked by crl_file";
    }
    return authorities.every((key) => this.#authorities.has(key))
      ? undefined
      : "the authority of the certificate is no longer in client_ca_file";
  }
}

function signs(issuer: X509Certificate, certificate: X509Certificate): boolean {
  try {
    return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
  } catch {
    // The runtime cannot check every kind of signature here. The proof then leans on all authorities.
    return false;
  }
}

/**
 * Every certificate that the revocation lists in a PEM text name; undefined when it holds none, or a
 * damaged one. The file is the operator's own word, so neither signatures nor dates are looked at.
 */
export function revokedBy(pem: string): Set<string> | undefined {
  const lists = [...pem.matchAll(REVOCATION_LIST)].map(([, text]) => Buffer.from(text, "base64"));
  if (lists.length === 0 || lists.length < pem.split("-----BEGIN X509 CRL").length - 1) {
    return undefined;
  }
  try {
    return new Set(lists.flatMap(serialsOf));
  } catch (error) {
    if (error instanceof NotDer) return undefined;
    throw error;
  }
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

function signedFields(der: Uint8Array): Value[] {
  const [whole] = valuesIn(der, { tag: SEQUENCE, from: 0, to: der.length });
  const [signed] = valuesIn(der, expect(whole, SEQUENCE));
  return valuesIn(der, expect(signed, SEQUENCE));
}

function serial(der: Uint8Array, issuer: string, number: Value | undefined): string {
  const { from, to } = expect(number, INTEGER);
  return `${issuer}:${Buffer.from(der.subarray(from, to)).toString("hex")}`;
}

function digest(der: Uint8Array, { from, to }: Value): string {
  return createHash("sha256").update(der.subarray(from, to)).digest("base64").slice(0, 22);
}
