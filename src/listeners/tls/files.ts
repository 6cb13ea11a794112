import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import type { SecureContextOptions } from "node:tls";
import { nodeTls } from "../../platform/late_modules.ts";
import type { Configuration, TlsConfiguration } from "../../config/configuration.ts";
import type { Findings } from "../../config/yaml/finding.ts";
import type { ReadFile } from "../../config/named_files.ts";
import { unreadable } from "../../config/walk.ts";
import { readNamedFile } from "../../platform/files.ts";
import { errorText } from "../../platform/log/log.ts";
import {
  type Certificate,
  certificatesIn,
  pemOf,
  readCertificate,
} from "../../platform/tls/certificate.ts";
import { TLS_CURVES } from "../../platform/tls/signature.ts";
import { ClientTrust, NO_REVOCATIONS, type Revocations, revokedBy } from "./client_trust.ts";
import { authoritiesWarning, revocationWarnings } from "./trust_warnings.ts";

/** packaging/setup/certificates.sh gives its certificates this organisation. */
const SETUP_SUBJECT = /^O=saguin-setup$/m;

interface CertificateValidity {
  readonly begins: Date;
  readonly expires: Date;
}

export interface TlsStatus extends CertificateValidity {
  /** What cannot work as it is written, though the listener can open. */
  readonly warnings: readonly TlsFault[];
  /** The command that renews the certificate, if the setup has made it. */
  readonly renewedBy: string | undefined;
}

/** The texts of a listener's certificate, key and chain, by the paths of their files. */
export type PairTexts = ReadonlyMap<string, string>;

export interface TlsMaterial extends TlsStatus {
  readonly context: SecureContextOptions & { readonly ca?: string[] };
  readonly trust: ClientTrust;
  readonly pair: PairTexts;
}

interface TlsFault {
  readonly key: "cert_file" | "chain_file" | "key_file" | "client_ca_file" | "crl_file";
  readonly file: string;
  /** A phrase that follows the file name in the error message. */
  readonly says: string;
}

const SERVED_KEYS = "RSA of 2048 to 8192 bits, ECDSA on P-256, P-384 or P-521, or Ed25519";

/** A PEM file may also contain certificates or curve parameters. */
const PRIVATE_KEY = /-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]+-----END [A-Z ]*PRIVATE KEY-----/;
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/**
 * Deno accepts any text as a certificate and fails only at the first handshake, so this function
 * reports problems before a port is opened.
 * @param listener the listener's configuration path, such as `broker.mqtt.listen.tcp`
 * @throws Error if a file cannot be used
 */
export function readTlsFiles(tls: TlsConfiguration, listener: string): TlsMaterial {
  return materialOf(new TlsFiles(tls, readNamedFile), listener);
}

/** @throws Error if a file cannot be read */
export function readPair(tls: TlsConfiguration, listener: string, readFile: ReadFile): PairTexts {
  return new Map(
    pairFiles(tls).map(([key, file]) => {
      try {
        return [file, new TextDecoder().decode(readFile(file))];
      } catch (error) {
        throw errorOf({ key, file, says: unreadable(error) }, listener);
      }
    }),
  );
}

/**
 * Returns `material` with another certificate and key. It trusts the same clients as before.
 * @throws Error if the pair cannot be used
 */
export function withPair(
  material: TlsMaterial,
  pair: PairTexts,
  tls: TlsConfiguration,
  listener: string,
): TlsMaterial {
  const read = (file: string) => new TextEncoder().encode(pair.get(file));
  const ofPair = { ...tls, clientCaFile: undefined, crlFile: undefined };
  const { trust, warnings, context } = material;
  const files = new TlsFiles(ofPair, read, context.ca?.join("\n"));
  return { ...materialOf(files, listener), trust, warnings };
}

function pairFiles({ certFile, keyFile, chainFile }: TlsConfiguration) {
  const chain = chainFile ? [["chain_file", chainFile] as const] : [];
  return [["cert_file", certFile], ["key_file", keyFile], ...chain] as const;
}

function materialOf({ faults, material }: TlsFiles, listener: string): TlsMaterial {
  if (material === undefined) throw errorOf(faults[0], listener);
  return material;
}

function errorOf({ key, file, says }: TlsFault, listener: string): Error {
  return new Error(`${listener}.tls.${key}: ${file} ${says}`);
}

function everyListener({ mqtt, operations, amqp, http }: Configuration) {
  return [mqtt, operations, amqp, http].flatMap((service) => [...service?.listeners ?? []]);
}

export function checkTlsFiles(
  configuration: Configuration,
  readFile: ReadFile,
  findings: Findings,
): void {
  const told = new Set<string>();
  for (const listener of everyListener(configuration)) {
    if (!("tls" in listener) || listener.tls === undefined) continue;
    for (const { file, says } of new TlsFiles(listener.tls, readFile).faults) {
      // Listeners may share a file. Report each problem once, since `refuse` reports it at every
      // key that names the file.
      if (told.has(`${file} ${says}`)) continue;
      told.add(`${file} ${says}`);
      configuration.files.refuse(file, says, findings);
    }
  }
}

/** How long before its expiry a certificate starts to count as "expiring". */
const EXPIRING_MS = 14 * 86_400_000;

/**
 * A short-lived certificate counts as expiring only in the last fifth of its lifetime, so that
 * regular renewal causes no warning.
 */
export function certificateState(
  { begins, expires }: CertificateValidity,
  nowMs: number,
): "valid" | "expiring" | "expired" {
  const leftMs = expires.getTime() - nowMs;
  if (leftMs < 0) return "expired";
  const lifeMs = expires.getTime() - begins.getTime();
  return leftMs < Math.min(EXPIRING_MS, lifeMs / 5) ? "expiring" : "valid";
}

export function certificateWarnings(
  configuration: Configuration,
  readFile: ReadFile,
): string[] {
  return everyListener(configuration).flatMap((listener) => {
    if (!("tls" in listener) || listener.tls === undefined) return [];
    const { material } = new TlsFiles(listener.tls, readFile);
    if (material === undefined) return [];
    const warnings = [...material.warnings];
    const state = certificateState(material, Date.now());
    if (state !== "valid") {
      const how = material.renewedBy === undefined ? "" : ` with: ${material.renewedBy}`;
      const says = `${state === "expired" ? "expired" : "expires"} at ` +
        `${material.expires.toISOString()}; renew it${how}`;
      warnings.unshift({ key: "cert_file", file: listener.tls.certFile, says });
    }
    return warnings.map(({ key, file, says }) => `${listener.path}.tls.${key}: ${file} ${says}`);
  });
}

export class TlsFiles {
  readonly faults: TlsFault[] = [];
  /** Undefined if any file has a problem. */
  readonly material: TlsMaterial | undefined;
  readonly #texts = new Map<string, string>();

  /** @param keptCa the clients' authorities in PEM, if `tls` names no file of them */
  constructor(tls: TlsConfiguration, private readonly readFile: ReadFile, keptCa?: string) {
    const cert = this.#text("cert_file", tls.certFile);
    const key = this.#text("key_file", tls.keyFile);
    const ca = tls.clientCaFile === undefined
      ? keptCa
      : this.#text("client_ca_file", tls.clientCaFile);
    const own = cert !== undefined && this.#certificates("cert_file", tls.certFile, cert)?.[0];
    const privateKey = key !== undefined && this.#key(tls.keyFile, key);
    if (ca !== undefined) this.#certificates("client_ca_file", tls.clientCaFile!, ca);
    const revoked = tls.crlFile === undefined ? NO_REVOCATIONS : this.#revoked(tls.crlFile);
    const intermediates = own && tls.chainFile ? this.#intermediates(cert, tls.chainFile) : "";
    if (own && privateKey && !isKeyOf(own, privateKey)) {
      this.#fault(
        "key_file",
        tls.keyFile,
        `is not the key of the first certificate in ${tls.certFile}; name the two that belong together`,
      );
    }
    if (this.faults.length > 0) return;
    const authorities = certificatesIn(ca ?? "");
    const warnings: TlsFault[] = [];
    const unfit = ca && authoritiesWarning(authorities, Date.now());
    if (unfit) warnings.push({ key: "client_ca_file", file: tls.clientCaFile!, says: unfit });
    for (const says of revocationWarnings(revoked!.issuers, authorities)) {
      warnings.push({ key: "crl_file", file: tls.crlFile!, says });
    }
    const material: TlsMaterial = {
      context: {
        cert: withIntermediatesAmong(authorities, cert + intermediates),
        key,
        minVersion: tls.minVersion === "1.3" ? "TLSv1.3" : "TLSv1.2",
        ...ca === undefined ? {} : { ca: ca.match(CERTIFICATE)! },
      },
      begins: (own as X509Certificate).validFromDate,
      expires: (own as X509Certificate).validToDate,
      renewedBy: SETUP_SUBJECT.test((own as X509Certificate).subject)
        ? "sudo saguin-setup"
        : undefined,
      trust: new ClientTrust(authorities, revoked!, tls.requireCrl),
      pair: new Map(pairFiles(tls).map(([, file]) => [file, this.#texts.get(file)!])),
      warnings,
    };
    try {
      // Try it now, because a reload makes the same call at a point where it must not fail.
      nodeTls().createSecureContext(material.context);
      this.material = material;
    } catch (error) {
      this.#fault("cert_file", tls.certFile, `cannot be served: ${errorText(error)}`);
    }
  }

  #fault(key: TlsFault["key"], file: string, says: string): undefined {
    this.faults.push({ key, file, says });
  }

  #text(key: TlsFault["key"], file: string): string | undefined {
    try {
      const text = this.#texts.get(file) ?? new TextDecoder().decode(this.readFile(file));
      this.#texts.set(file, text);
      return text;
    } catch (error) {
      return this.#fault(key, file, unreadable(error));
    }
  }

  /**
   * Returns the intermediate certificates from `file` that link the certificate chain `cert` to its
   * root CA, as PEM text. The root and unrelated certificates are left out.
   */
  #intermediates(cert: string, file: string): string {
    const text = this.#text("chain_file", file);
    const listed = text === undefined ? [] : this.#certificates("chain_file", file, text) ?? [];
    const unused = new Map(listed.map((each) => [readCertificate(each.raw), each.toString()]));
    let last = certificatesIn(cert).at(-1);
    let chain = "";
    for (;;) {
      const issuers = [...unused.keys()].filter((each) =>
        last && each?.subject.equals(last.issuer)
      );
      // A renewed CA can be in the file twice. The certificate that expires last is the current one.
      const [issuer] = issuers.sort((a, b) => b!.notAfter - a!.notAfter);
      if (issuer === undefined || issuer.isSelfIssued) return chain;
      chain += `\n${unused.get(issuer)}`;
      unused.delete(last = issuer);
    }
  }

  #revoked(file: string): Revocations | undefined {
    const text = this.#text("crl_file", file);
    if (text === undefined) return undefined;
    const says = "holds no whole revocation list in PEM; write one with openssl ca -gencrl";
    return revokedBy(text) ?? this.#fault("crl_file", file, says);
  }

  /** If the file has no certificate or a damaged one, records the problem and returns undefined. */
  #certificates(key: TlsFault["key"], file: string, text: string): X509Certificate[] | undefined {
    const certificates: X509Certificate[] = [];
    for (const block of text.match(CERTIFICATE) ?? []) {
      try {
        certificates.push(new X509Certificate(block));
      } catch (error) {
        const number = certificates.length + 1;
        return this.#fault(key, file, `has no readable certificate ${number}: ${errorText(error)}`);
      }
    }
    if (certificates.length < text.split("-----BEGIN CERTIFICATE").length - 1) {
      return this.#fault(key, file, "ends in the middle of a certificate; write it whole");
    }
    if (certificates.length > 0) return certificates;
    return this.#fault(key, file, "holds no certificate in PEM; write one, or convert the file");
  }

  #key(file: string, text: string): KeyObject | undefined {
    try {
      const key = createPrivateKey(PRIVATE_KEY.exec(text)?.[0] ?? text);
      const unserved = unservedKind(key);
      if (unserved === undefined) return key;
      return this.#fault(
        "key_file",
        file,
        `holds a key that TLS cannot be served with (${unserved}); write ${SERVED_KEYS}`,
      );
    } catch {
      // Deno's error message is not used, because it may quote part of the key.
      return this.#fault(
        "key_file",
        file,
        "holds no private key in PEM, or an encrypted one; write it without a passphrase",
      );
    }
  }
}

/**
 * Adds those of the clients' authorities that lie between the PEM chain and a root CA. Operators often
 * keep the listener's own intermediates only in `client_ca_file`.
 */
function withIntermediatesAmong(authorities: readonly Certificate[], pem: string): string {
  const chain = certificatesIn(pem);
  // The loop also visits what it adds.
  for (const below of chain) {
    for (const each of authorities) {
      if (each.isSelfIssued || !each.subject.equals(below.issuer)) continue;
      // Of two authorities that certify each other, the second would lead back into the chain.
      const leadsBack = each.issuer.equals(below.subject);
      if (leadsBack || chain.some(({ der }) => der.equals(each.der))) continue;
      chain.push(each);
      pem += `\n${pemOf(each)}`;
    }
  }
  return pem;
}

/** Describes the key's type if Deno cannot serve TLS with it, and is otherwise undefined. */
function unservedKind(
  { asymmetricKeyType: type, asymmetricKeyDetails }: KeyObject,
): string | undefined {
  const { modulusLength: bits = 0, namedCurve = "an unnamed curve" } = asymmetricKeyDetails ?? {};
  if (type === "rsa") return bits >= 2048 && bits <= 8192 ? undefined : `RSA of ${bits} bits`;
  if (type === "ec") return TLS_CURVES.includes(namedCurve) ? undefined : namedCurve;
  return type === "ed25519" ? undefined : String(type);
}

function isKeyOf(certificate: X509Certificate, key: KeyObject): boolean {
  try {
    return certificate.checkPrivateKey(key);
  } catch {
    // Deno cannot read the certificate's key type. It could read this key, so the two do not match.
    return false;
  }
}
