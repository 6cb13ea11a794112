/**
 * Certificates made by the test that needs them, with the keys and the signing of node:crypto and DER
 * written here: so a test may have what no tool would make.
 */
import { Buffer } from "node:buffer";
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from "node:crypto";
import { p521 } from "@noble/curves/nist.js";

export type Algorithm = "ecdsa" | "rsa" | "p521";

/** The last arc of the extended key usages for TLS. */
const PURPOSES = { server: 1, client: 2, email: 4 };

const DAY_MS = 86_400_000;

export interface Subject {
  /** Common Names, as UTF8String, in the order of the subject. */
  readonly commonName?: string | readonly string[];
  /** DNS names of the subjectAltName. */
  readonly dns?: readonly string[];
  /** Further GeneralNames before the DNS names, ready-made DER. */
  readonly otherNames?: readonly Uint8Array[];
  /** In place of the whole subject: ready-made DER of a Name. */
  readonly subject?: Uint8Array;
  readonly notBefore?: Date;
  readonly notAfter?: Date;
  readonly algorithm?: Algorithm;
  /** May sign others. */
  readonly authority?: boolean;
  /** A version 1 certificate has no extensions. */
  readonly version?: 1 | 3;
  /** IPv4 addresses of the subjectAltName. */
  readonly addresses?: readonly string[];
  /** How many authorities may follow this one. */
  readonly pathLength?: number;
  /** The first byte of keyUsage: 0x80 is digitalSignature, 0x04 is keyCertSign. */
  readonly keyUsage?: number;
  readonly purpose?: keyof typeof PURPOSES;
  /** Name constraints: the only DNS domain that this authority may certify, and one it may not. */
  readonly permitted?: string;
  readonly excluded?: string;
  /** Name constraints of any kind, as ready-made DER of GeneralNames. */
  readonly subtrees?: { readonly permitted?: Uint8Array; readonly excluded?: Uint8Array };
  readonly unknownCriticalExtension?: boolean;
  /** Changes the DER of the fields before they are signed. */
  readonly rewrite?: (fields: Uint8Array[]) => Uint8Array[];
  /** A renewal keeps the key. */
  readonly sameKeyAs?: Certified;
}

/** A certificate and its key; the texts are PEM. */
export class Certified {
  constructor(
    readonly der: Uint8Array,
    readonly cert: string,
    readonly key: string,
    private readonly name: Uint8Array,
    private readonly privateKey: KeyObject,
  ) {}

  /** One that nobody else vouches for. */
  static authority(commonName: string, algorithm: Algorithm = "ecdsa"): Certified {
    return make({ commonName, algorithm, authority: true }, undefined);
  }

  /** The same authority, which writes its name differently in what it signs. */
  writingItsName(name: Uint8Array): Certified {
    return new Certified(this.der, this.cert, this.key, name, this.privateKey);
  }

  static selfSigned(subject: Subject): Certified {
    return make(subject, undefined);
  }

  /** The same key in a certificate file that also holds `others`. */
  withChain(...others: readonly Certified[]): Certified {
    const file = [this, ...others].map(({ cert }) => cert).join("");
    return new Certified(this.der, file, this.key, this.name, this.privateKey);
  }

  /** A revocation list of an ECDSA authority, in PEM. */
  revoke(...certificates: readonly Certified[]): string {
    return this.revokeUntil(undefined, ...certificates);
  }

  /** A revocation list that expires at `nextUpdate`. */
  revokeUntil(nextUpdate: Date | undefined, ...certificates: readonly Certified[]): string {
    const algorithm = sequence(identifier(1, 2, 840, 10045, 4, 3, 2));
    const since = time(new Date(Date.now() - DAY_MS));
    const entries = certificates.map(({ cert }) =>
      sequence(der(0x02, Buffer.from(new X509Certificate(cert).serialNumber, "hex")), since)
    );
    const tbs = sequence(
      algorithm,
      this.name,
      since,
      ...nextUpdate === undefined ? [] : [time(nextUpdate)],
      ...entries.length > 0 ? [sequence(...entries)] : [],
    );
    const signature = der(0x03, Uint8Array.of(0), sign("sha256", tbs, this.privateKey));
    const text = Buffer.from(sequence(tbs, algorithm, signature)).toString("base64");
    return `-----BEGIN X509 CRL-----\n${
      text.match(/.{1,64}/g)!.join("\n")
    }\n-----END X509 CRL-----\n`;
  }

  issue(subject: Subject): Certified {
    return make(subject, { name: this.name, privateKey: this.privateKey });
  }
}

function make(
  subject: Subject,
  issuer: { readonly name: Uint8Array; readonly privateKey: KeyObject } | undefined,
): Certified {
  const { publicKey, privateKey } = subject.sameKeyAs
    ? {
      publicKey: createPublicKey(subject.sameKeyAs.key),
      privateKey: createPrivateKey(subject.sameKeyAs.key),
    }
    : subject.algorithm === "rsa"
    ? generateKeyPairSync("rsa", { modulusLength: 2048 })
    : generateKeyPairSync("ec", {
      namedCurve: subject.algorithm === "p521" ? "secp521r1" : "prime256v1",
    });
  const name = subject.subject ?? distinguishedName(subject.commonName);
  const signingKey = issuer?.privateKey ?? privateKey;
  const algorithm = signingKey.asymmetricKeyType === "rsa"
    ? sequence(identifier(1, 2, 840, 113549, 1, 1, 11), der(0x05))
    : sequence(identifier(1, 2, 840, 10045, 4, 3, 2));
  const now = Date.now();
  const fields = [
    ...subject.version === 1 ? [] : [der(0xa0, der(0x02, Uint8Array.of(2)))],
    der(0x02, Uint8Array.of(0x40, ...randomBytes(8))),
    algorithm,
    issuer?.name ?? name,
    sequence(
      time(subject.notBefore ?? new Date(now - DAY_MS)),
      time(subject.notAfter ?? new Date(now + DAY_MS)),
    ),
    name,
    new Uint8Array(publicKey.export({ type: "spki", format: "der" })),
    ...subject.version === 1 ? [] : [der(0xa3, sequence(...extensions(subject)))],
  ];
  const tbs = sequence(...subject.rewrite?.(fields) ?? fields);
  const signature = signatureOf(tbs, signingKey);
  const certificate = sequence(tbs, algorithm, der(0x03, Uint8Array.of(0), signature));
  const base64 = Buffer.from(certificate).toString("base64").replace(/(.{64})/g, "$1\n").trimEnd();
  return new Certified(
    certificate,
    `-----BEGIN CERTIFICATE-----\n${base64}\n-----END CERTIFICATE-----\n`,
    privateKey.export({ type: "pkcs8", format: "pem" }) as string,
    name,
    privateKey,
  );
}

/** The runtime cannot sign with P-521 and SHA-256. */
function signatureOf(data: Uint8Array, key: KeyObject): Uint8Array {
  if (key.asymmetricKeyDetails?.namedCurve !== "secp521r1") {
    return new Uint8Array(sign("sha256", data, key));
  }
  const secret = Buffer.from(key.export({ format: "jwk" }).d!, "base64url");
  const digest = createHash("sha256").update(data).digest();
  return p521.sign(digest, secret, { prehash: false, format: "der" });
}

/** A Name of these Common Names, each of which may be other than UTF-8: a tag and its content. */
export function distinguishedName(
  names: string | readonly (string | readonly [tag: number, content: Uint8Array])[] = [],
): Uint8Array {
  const list = typeof names === "string" ? [names] : names;
  return sequence(
    ...list.map((name) =>
      der(
        0x31,
        sequence(
          identifier(2, 5, 4, 3),
          typeof name === "string"
            ? der(0x0c, new TextEncoder().encode(name))
            : der(name[0], name[1]),
        ),
      )
    ),
  );
}

function extensions(subject: Subject): Uint8Array[] {
  const found: Uint8Array[] = [];
  const critical = der(0x01, Uint8Array.of(0xff));
  const add = (arc: number, value: Uint8Array) =>
    found.push(sequence(identifier(2, 5, 29, arc), critical, der(0x04, value)));
  const { authority, pathLength, keyUsage, purpose, permitted, excluded } = subject;
  if (authority === true) {
    const limit = pathLength === undefined ? [] : [der(0x02, Uint8Array.of(pathLength))];
    add(19, sequence(der(0x01, Uint8Array.of(0xff)), ...limit));
  }
  if (authority === false) add(19, sequence());
  if (keyUsage !== undefined) add(15, der(0x03, Uint8Array.of(0, keyUsage)));
  if (purpose !== undefined) {
    add(37, sequence(identifier(1, 3, 6, 1, 5, 5, 7, 3, PURPOSES[purpose])));
  }
  if (permitted ?? excluded) {
    const domain = der(0x82, new TextEncoder().encode(permitted ?? excluded));
    add(30, sequence(der(permitted ? 0xa0 : 0xa1, sequence(domain))));
  }
  if (subject.subtrees !== undefined) {
    const { permitted, excluded } = subject.subtrees;
    add(30, sequence(der(permitted ? 0xa0 : 0xa1, sequence((permitted ?? excluded)!))));
  }
  if (subject.unknownCriticalExtension) add(99, sequence());
  const names = [
    ...subject.otherNames ?? [],
    ...(subject.dns ?? []).map((name) => der(0x82, new TextEncoder().encode(name))),
    ...(subject.addresses ?? []).map((text) => der(0x87, Uint8Array.from(text.split("."), Number))),
  ];
  if (names.length > 0) {
    found.push(sequence(identifier(2, 5, 29, 17), der(0x04, sequence(...names))));
  }
  // Two further ones, so that what is looked for does not stand alone.
  found.push(sequence(identifier(2, 5, 29, 14), der(0x04, der(0x04, randomBytes(20)))));
  return found;
}

/** One DER value: a tag and its content. */
export function der(tag: number, ...contents: readonly Uint8Array[]): Uint8Array {
  const length = contents.reduce((sum, { length }) => sum + length, 0);
  const header = length < 0x80
    ? [tag, length]
    : length < 0x100
    ? [tag, 0x81, length]
    : [tag, 0x82, length >> 8, length & 0xff];
  const bytes = new Uint8Array(header.length + length);
  bytes.set(header);
  let at = header.length;
  for (const content of contents) {
    bytes.set(content, at);
    at += content.length;
  }
  return bytes;
}

function sequence(...contents: readonly Uint8Array[]): Uint8Array {
  return der(0x30, ...contents);
}

function identifier(first: number, second: number, ...arcs: readonly number[]): Uint8Array {
  const bytes = [first * 40 + second];
  for (const arc of arcs) {
    const groups = [arc & 0x7f];
    for (let rest = arc >> 7; rest > 0; rest >>= 7) groups.unshift(rest & 0x7f | 0x80);
    bytes.push(...groups);
  }
  return der(0x06, Uint8Array.from(bytes));
}

/** GeneralizedTime. */
function time(at: Date): Uint8Array {
  const text = at.toISOString().replace(/[-:T]/g, "").slice(0, 14) + "Z";
  return der(0x18, new TextEncoder().encode(text));
}
