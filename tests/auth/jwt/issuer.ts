/** Signs tokens with other code than the broker's library, and serves a key set. */
import { Buffer } from "node:buffer";
import { constants, createHmac, generateKeyPairSync, type KeyObject, sign } from "node:crypto";
import { freePort } from "../../support/ports.ts";

export type Claims = Record<string, unknown>;

const ISSUER = "https://login.example";
const AUDIENCE = "gateway";
/** The keys of `broker.auth.jwt` that fit the tokens below. */
export const ADDRESSED = `issuer: "${ISSUER}", audience: ${AUDIENCE}`;

export function inSeconds(seconds: number): number {
  return Date.now() / 1_000 + seconds;
}

/** The part of a token that is signed. A claim that is undefined is left out. */
export function unsigned(header: Claims, claims: Claims = {}): string {
  const all = { iss: ISSUER, aud: AUDIENCE, sub: "pump", exp: inSeconds(3_600), ...claims };
  return [header, all].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(
    ".",
  );
}

export function withSecret(
  secret: string | Uint8Array,
  claims: Claims = {},
  header: Claims = {},
): string {
  const { alg = "HS256" } = header;
  const text = unsigned({ alg, ...header }, claims);
  return `${text}.${
    createHmac(`sha${String(alg).slice(2)}`, secret).update(text).digest("base64url")
  }`;
}

export class Signer {
  readonly #pair: { publicKey: KeyObject; privateKey: KeyObject };

  constructor(readonly alg: string, readonly kid?: string) {
    const namedCurve = { ES256: "P-256", ES384: "P-384", ES512: "P-521" }[alg];
    this.#pair = namedCurve
      ? generateKeyPairSync("ec", { namedCurve })
      : alg === "EdDSA"
      ? generateKeyPairSync("ed25519")
      : generateKeyPairSync("rsa", { modulusLength: 2_048 });
  }

  get pem(): string {
    return this.#pair.publicKey.export({ type: "spki", format: "pem" }) as string;
  }

  get jwk(): Claims {
    return { ...this.#pair.publicKey.export({ format: "jwk" }), kid: this.kid };
  }

  token(claims: Claims = {}, header: Claims = {}): string {
    const alg = String(header.alg ?? this.alg);
    const text = unsigned({ alg, kid: this.kid, ...header }, claims);
    const signature = sign(alg === "EdDSA" ? null : `sha${alg.slice(2)}`, Buffer.from(text), {
      key: this.#pair.privateKey,
      dsaEncoding: "ieee-p1363",
      ...alg.startsWith("PS") && { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: 32 },
    });
    return `${text}.${signature.toString("base64url")}`;
  }
}

export function keySet(...signers: readonly Signer[]): string {
  return JSON.stringify({ keys: signers.map(({ jwk }) => jwk) });
}

export class KeySetServer implements AsyncDisposable {
  requests = 0;
  readonly #port = freePort();
  readonly url = `http://127.0.0.1:${this.#port}/keys`;
  readonly #server: Deno.HttpServer;

  constructor(public answer: () => Response) {
    this.#server = Deno.serve({ hostname: "127.0.0.1", port: this.#port, onListen() {} }, () => {
      this.requests++;
      return this.answer();
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#server.shutdown();
  }
}
