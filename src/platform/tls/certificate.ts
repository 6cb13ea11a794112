/**
 * Reads the fields of an X.509 certificate that verification needs (RFC 5280). The runtime's
 * X509Certificate shows neither the version nor most constraints, and throws on some valid names.
 */
import { Buffer } from "node:buffer";
import { commonNames } from "./certificate_name.ts";
import { type DerValue, encodedLength, expect, ifDer, NotDer, SEQUENCE, valuesIn } from "./der.ts";
import { DistinguishedName } from "./distinguished_name.ts";

const BOOLEAN = 0x01;
const INTEGER = 0x02;
const BIT_STRING = 0x03;
const OCTET_STRING = 0x04;
const OBJECT_IDENTIFIER = 0x06;
const UTC_TIME = 0x17;
const VERSION = 0xa0;
const EXTENSIONS = 0xa3;
const PERMITTED_SUBTREES = 0xa0;
const EXCLUDED_SUBTREES = 0xa1;
const KEY_CERT_SIGN = 0x04;

/** The object identifiers of the known certificate extensions, as DER content in hexadecimal. */
const EXTENSION = {
  subjectKeyIdentifier: "551d0e",
  keyUsage: "551d0f",
  subjectAltName: "551d11",
  basicConstraints: "551d13",
  nameConstraints: "551d1e",
  crlDistributionPoints: "551d1f",
  certificatePolicies: "551d20",
  authorityKeyIdentifier: "551d23",
  extendedKeyUsage: "551d25",
};
const KNOWN_EXTENSIONS = Object.values(EXTENSION);

const PEM = /-----BEGIN CERTIFICATE-----([^-]+)-----END CERTIFICATE-----/g;

/** The DER tags of the kinds of GeneralName that the broker understands. */
export const NAME_KIND = { email: 0x81, dns: 0x82, directory: 0xa4, uri: 0x86, address: 0x87 };

export interface GeneralName {
  readonly kind: number;
  /** In a name constraint, an IP address is followed by its network mask. */
  readonly bytes: Buffer;
  /** It is set if the kind is `directory`. */
  readonly directory?: DistinguishedName;
}

export class Certificate {
  readonly der: Buffer;
  readonly version: number;
  /** The part of the certificate that the issuer's signature covers. */
  readonly signed: Buffer;
  readonly signature: Buffer;
  /** The object identifier of the signature algorithm, and the DER of its parameters. */
  readonly algorithm: { readonly id: string; readonly parameters: Buffer };
  readonly issuer: DistinguishedName;
  readonly subject: DistinguishedName;
  /** The content of the serial number, in hexadecimal. */
  readonly serial: string;
  /** In milliseconds since 1970, like `notAfter`. */
  readonly notBefore: number;
  readonly notAfter: number;
  /** A SubjectPublicKeyInfo in DER. */
  readonly publicKey: Buffer;
  /** The CA flag of basicConstraints, or undefined without that extension. */
  readonly isAuthority: boolean | undefined;
  /** How many intermediate CAs a chain may have between this CA and the end certificate. */
  readonly pathLength: number = Infinity;
  /** The keyCertSign bit of keyUsage, or undefined without that extension. */
  readonly maySignCertificates: boolean | undefined;
  /** The object identifiers in extendedKeyUsage. Undefined allows every purpose. */
  readonly purposes: readonly string[] | undefined;
  readonly names: readonly GeneralName[];
  readonly permitted: readonly GeneralName[];
  readonly excluded: readonly GeneralName[];
  readonly hasUnknownCriticalExtension: boolean = false;

  /** @throws NotDer if the certificate is malformed */
  constructor(bytes: Uint8Array) {
    const der = this.der = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    const [whole, ...trailing] = valuesIn(der, { tag: SEQUENCE, from: 0, to: der.length });
    const [signed, algorithm, signature, ...extra] = this.#sequence(whole);
    const fields = this.#sequence(signed);
    this.version = fields[0]?.tag === VERSION
      ? this.#integer(valuesIn(der, fields.shift()!)[0]) + 1
      : 1;
    const [serial, signedAlgorithm, issuer, validity, subject, key, ...optional] = fields;
    this.serial = this.#content(serial, INTEGER).toString("hex");
    const bits = this.#content(signature, BIT_STRING);

    // Require the canonical encoding for the bytes that the signature does not cover, because
    // anyone can change them.
    const isCanonical = trailing.length === 0 && extra.length === 0 && bits[0] === 0 &&
      der.length === encodedLength(whole) && signed.to - whole.from === encodedLength(signed) &&
      algorithm.to - signed.to === encodedLength(algorithm) &&
      signature.to - algorithm.to === encodedLength(signature) &&
      this.#content(algorithm, SEQUENCE).equals(this.#content(signedAlgorithm, SEQUENCE));
    if (!isCanonical) throw new NotDer();

    this.signed = der.subarray(whole.from, signed.to);
    this.signature = bits.subarray(1);
    const [id] = this.#sequence(algorithm);
    this.algorithm = { id: this.#identifier(id), parameters: der.subarray(id.to, algorithm.to) };
    this.issuer = new DistinguishedName(der, issuer);
    this.subject = new DistinguishedName(der, subject);
    const [notBefore, notAfter] = this.#sequence(validity);
    this.notBefore = this.#time(notBefore);
    this.notAfter = this.#time(notAfter);
    this.publicKey = der.subarray(subject.to, expect(key, SEQUENCE).to);

    const extensions = new Map<string, DerValue>();
    const list = optional.find(({ tag }) => tag === EXTENSIONS);
    for (const extension of list ? this.#sequence(valuesIn(der, list)[0]) : []) {
      const [type, ...rest] = this.#sequence(extension);
      const name = this.#identifier(type);
      if (KNOWN_EXTENSIONS.includes(name)) extensions.set(name, expect(rest.at(-1), OCTET_STRING));
      else if (this.#isTrue(rest[0])) this.hasUnknownCriticalExtension = true;
    }
    const valueOf = (name: string) => {
      const wrapped = extensions.get(name);
      return wrapped && valuesIn(der, wrapped)[0];
    };
    const entriesOf = (name: string) =>
      extensions.has(name) ? this.#sequence(valueOf(name)) : undefined;

    const basic = entriesOf(EXTENSION.basicConstraints);
    this.isAuthority = basic && this.#isTrue(basic[0]);
    if (basic?.[1] !== undefined) this.pathLength = this.#integer(basic[1]);
    const usage = valueOf(EXTENSION.keyUsage);
    this.maySignCertificates = usage && (this.#content(usage, BIT_STRING)[1] & KEY_CERT_SIGN) > 0;
    this.purposes = entriesOf(EXTENSION.extendedKeyUsage)?.map((each) => this.#identifier(each));
    this.names = this.#names(entriesOf(EXTENSION.subjectAltName) ?? []);
    [this.permitted, this.excluded] = [PERMITTED_SUBTREES, EXCLUDED_SUBTREES].map((kind) => {
      const subtrees = entriesOf(EXTENSION.nameConstraints)?.find(({ tag }) => tag === kind);
      const entries = subtrees ? valuesIn(der, subtrees) : [];
      return this.#names(entries.flatMap((subtree) => this.#sequence(subtree).slice(0, 1)));
    });
  }

  get commonNames(): string[] {
    return commonNames(this.der);
  }

  get isSelfIssued(): boolean {
    return this.issuer.equals(this.subject);
  }

  namesOf(wanted: number): Buffer[] {
    return this.names.filter(({ kind }) => kind === wanted).map(({ bytes }) => bytes);
  }

  #names(entries: readonly DerValue[]): GeneralName[] {
    return entries.map((entry) => ({
      kind: entry.tag,
      bytes: this.#content(entry, entry.tag),
      ...entry.tag === NAME_KIND.directory &&
        { directory: new DistinguishedName(this.der, valuesIn(this.der, entry)[0]) },
    }));
  }

  #time(value: DerValue | undefined): number {
    let text = value ? this.der.toString("latin1", value.from, value.to) : "";
    if (value?.tag === UTC_TIME) text = (text < "50" ? "20" : "19") + text;
    const parts = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(text);
    if (parts === null) throw new NotDer();
    const [year, month, ...rest] = parts.slice(1).map(Number);
    return Date.UTC(year, month - 1, ...rest);
  }

  #integer(value: DerValue | undefined): number {
    return this.#content(value, INTEGER).reduce((sum, byte) => sum * 256 + byte, 0);
  }

  #isTrue(value: DerValue | undefined): boolean {
    return value?.tag === BOOLEAN && this.der[value.from] !== 0;
  }

  #identifier(value: DerValue | undefined): string {
    return this.#content(value, OBJECT_IDENTIFIER).toString("hex");
  }

  #sequence(value: DerValue | undefined): DerValue[] {
    return valuesIn(this.der, expect(value, SEQUENCE));
  }

  #content(value: DerValue | undefined, tag: number): Buffer {
    const { from, to } = expect(value, tag);
    return this.der.subarray(from, to);
  }
}

export function readCertificate(der: Uint8Array): Certificate | undefined {
  return ifDer(() => new Certificate(der));
}

/** An entry that cannot be parsed is skipped. */
export function certificatesIn(pem: string): Certificate[] {
  return [...pem.matchAll(PEM)].flatMap(([, text]) =>
    readCertificate(Buffer.from(text, "base64")) ?? []
  );
}

export function pemOf({ der }: Certificate): string {
  const lines = der.toString("base64").match(/.{1,64}/g)!.join("\n");
  return `-----BEGIN CERTIFICATE-----\n${lines}\n-----END CERTIFICATE-----\n`;
}
