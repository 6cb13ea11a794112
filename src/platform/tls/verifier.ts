/**
 * Verifies certificates, both for listeners and for outgoing connections. It builds a path from the
 * peer's certificate to a trusted CA, and checks signatures, dates, constraints and the host name.
 * It does not check revocation. The TLS handshake, not this module, checks that the peer has the
 * private key.
 */
import type { TLSSocket } from "node:tls";
import { type Certificate, readCertificate } from "./certificate.ts";
import { hostMismatch } from "./host_names.ts";
import { allowsNames } from "./name_constraints.ts";
import { isSignedBy, schemeOf } from "./signature.ts";

/** Further certificates of a chain are ignored. */
const MOST_CERTIFICATES = 16;

/** Limits the work if a peer sends many certificates that sign each other. */
const MOST_SIGNATURES = 32;

/** The object identifiers of the key purposes id-kp-serverAuth and id-kp-clientAuth (RFC 5280). */
const PURPOSES = { server: "2b06010505070301", client: "2b06010505070302" };

/**
 * The common names of roots that never vouch for a server, whichever list or file has them. Signing
 * keys below the last are public (RUSTSEC-2026-0381 and 0382), and Deno has dropped all three. Names also
 * cover a copy of such a root that another authority has signed.
 */
const DISTRUSTED = ["emSign Root CA - C1", "emSign ECC Root CA - C3", "emSign ECC Root CA - G3"];

interface VerifyOptions {
  /** The trusted CA certificates. A chain may end at any of them, even at an intermediate CA. */
  readonly authorities: readonly Certificate[];
  readonly purpose: keyof typeof PURPOSES;
  /** The name or IP address that the certificate must have. If undefined, any will do. */
  readonly host: string | undefined;
  readonly nowMs: number;
}

type Verdict =
  /** `path` begins with the peer's certificate and ends with a trusted CA certificate. */
  | { readonly path: readonly Certificate[]; readonly fault?: undefined }
  /** An error message puts the words "the certificate" in front of `fault`. */
  | { readonly path?: undefined; readonly fault: string };

/** The part of Deno's TLS socket that its types leave out. */
interface SocketWithHandle {
  readonly _handle: { getPeerCertificateChain(): { certificates: Uint8Array[] } | null } | null;
}

/**
 * Returns the peer's certificate, followed by the others that it sent. `getPeerCertificate(true)`
 * would follow the issuers through the trusted CAs, for ever if two of them certify each other.
 */
export function peerChain(socket: TLSSocket): Uint8Array[] {
  const sent = (socket as unknown as SocketWithHandle)._handle?.getPeerCertificateChain();
  return sent?.certificates.slice(0, MOST_CERTIFICATES) ?? [];
}

/** `chain` is the peer's certificate, then any others in any order, all in DER. */
export async function verifyChain(
  chain: readonly Uint8Array[],
  options: VerifyOptions,
): Promise<Verdict> {
  if (chain.length === 0) return { fault: "is missing" };
  const own = readCertificate(chain[0]);
  if (own === undefined) return { fault: "cannot be read" };
  const fault = ownFault(own, options);
  if (fault !== undefined) return { fault };
  const sent = chain.slice(1).flatMap((der) => readCertificate(der) ?? []);
  const verdict = options.authorities.some(({ der }) => der.equals(own.der))
    ? { path: [own] }
    : await new PathSearch(sent, options).complete([own]);
  if (verdict.fault !== undefined || options.host === undefined) return verdict;
  const mismatch = hostMismatch(own, options.host);
  return mismatch === undefined ? verdict : { fault: mismatch };
}

/**
 * Tries every issuer with a matching name, because a renewed or cross-signed CA has several
 * certificates.
 */
class PathSearch {
  #signaturesLeft = MOST_SIGNATURES;

  constructor(
    private readonly sent: readonly Certificate[],
    private readonly options: VerifyOptions,
  ) {}

  async complete(path: readonly Certificate[]): Promise<Verdict> {
    const { authorities } = this.options;
    const last = path.at(-1)!;
    const scheme = schemeOf(last);
    let fault: string | undefined;
    for (const issuer of [...authorities, ...this.sent]) {
      if (!issuer.subject.equals(last.issuer)) continue;
      if (path.some(({ der }) => der.equals(issuer.der))) continue;
      if (scheme === undefined) {
        return { fault: "relies on a weak or unknown signature algorithm; sign it with SHA-256" };
      }
      if (this.#signaturesLeft-- <= 0) break;
      const isTrusted = authorities.includes(issuer);
      const longer = [...path, issuer];
      // The path above comes first, so that no time is spent on a key that the peer made up.
      const verdict = isTrusted ? { path: longer } : await this.complete(longer);
      if (verdict.fault !== undefined) {
        fault ??= verdict.fault;
        continue;
      }
      if (!await isSignedBy(issuer, scheme, last.signed, last.signature)) continue;
      const unfit = this.#issuerFault(issuer, isTrusted, path);
      if (unfit === undefined) return verdict;
      fault ??= `relies on the issuer "${issuer.commonNames[0] ?? ""}", which ${unfit}`;
    }
    return { fault: fault ?? "cannot be verified: no trusted authority has signed it" };
  }

  #issuerFault(
    issuer: Certificate,
    isTrusted: boolean,
    path: readonly Certificate[],
  ): string | undefined {
    const { nowMs, purpose, host } = this.options;
    const isDistrusted = [issuer.subject, issuer.issuer].some(({ label }) =>
      DISTRUSTED.includes(label)
    );
    if (isDistrusted && purpose === "server") {
      return "is distrusted even in a CA file, because signing keys of emSign are public; " +
        "give the peer a certificate from another authority";
    }
    if (!mayIssue(issuer, isTrusted)) return "is not an authority";
    if (path.slice(1).filter(({ isSelfIssued }) => !isSelfIssued).length > issuer.pathLength) {
      return "does not allow so long a chain";
    }
    if (!allowsNames(issuer, path, host)) return "may not certify this name";
    if (!isTrusted) return ownFault(issuer, this.options);
    // A listener trusts its configured authority whatever its dates, as RFC 5280 allows. Refusing would
    // lock out a whole fleet, which then could not even be sent new certificates.
    return purpose === "client" ? undefined : dateFault(issuer, nowMs);
  }
}

export function mayIssue(issuer: Certificate, isTrusted: boolean): boolean {
  // Old root certificates have no basicConstraints. They count as authorities because the operator
  // configured them.
  const isAuthority = issuer.isAuthority ??
    (isTrusted && (issuer.isSelfIssued || issuer.maySignCertificates === true));
  return isAuthority && issuer.maySignCertificates !== false;
}

/** Returns why a certificate cannot be used for `purpose` at this time, whoever has signed it. */
export function ownFault(
  certificate: Certificate,
  { purpose, nowMs }: Pick<VerifyOptions, "purpose" | "nowMs">,
): string | undefined {
  return dateFault(certificate, nowMs) ?? usageFault(certificate, purpose);
}

function dateFault({ notBefore, notAfter }: Certificate, nowMs: number): string | undefined {
  const text = (ms: number) => new Date(ms).toISOString();
  if (nowMs > notAfter) return `expired at ${text(notAfter)}`;
  if (nowMs < notBefore) return `is not valid before ${text(notBefore)}; is this clock right?`;
  return undefined;
}

function usageFault(
  certificate: Certificate,
  purpose: VerifyOptions["purpose"],
): string | undefined {
  if (certificate.hasUnknownCriticalExtension) return "has an unknown critical extension";
  const isAllowed = certificate.purposes?.includes(PURPOSES[purpose]) ?? true;
  return isAllowed ? undefined : `is not meant for a TLS ${purpose}`;
}
