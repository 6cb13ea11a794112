/** Verifies the signatures of tokens with `jose`, a few at a time and in arrival order. */
import { compactVerify } from "jose/jws/compact/verify";
import { decodeProtectedHeader } from "jose/decode/protected_header";
import { importJWK } from "jose/key/import";
import { Slots } from "../../platform/async/slots.ts";
import { isObject } from "../../platform/json_object.ts";
import type { TokenKey } from "./keys.ts";

const CHECKS_AT_ONCE = 4;

/** The maximum number of keys that are tried for one token, if its `kid` does not pick one. */
const MOST_TRIES = 16;

export interface Token {
  readonly text: string;
  readonly alg: string;
  readonly kid: unknown;
}

interface SignedClaims {
  readonly key: TokenKey;
  /** Undefined if what was signed is no JSON object. */
  readonly claims: Record<string, unknown> | undefined;
}

/** Returns undefined if the password does not have the shape of a token, signed or not. */
export function readToken(password: Uint8Array): Token | undefined {
  // A token that was read from a file often ends in a line end.
  const text = new TextDecoder().decode(password).trim();
  if (!/^[\w-]+\.[\w-]+\.[\w-]*$/.test(text)) return undefined;
  try {
    const { alg, kid } = decodeProtectedHeader(text);
    return typeof alg === "string" ? { text, alg, kid } : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the keys that could have signed the token. Keys that the token itself offers never count. */
export function keysFor({ alg, kid }: Token, keys: readonly TokenKey[]): TokenKey[] {
  return keys.filter((key) =>
    key.algorithms.includes(alg) && (kid === undefined || key.kid === undefined || key.kid === kid)
  ).slice(0, MOST_TRIES);
}

export class Signatures {
  readonly #imported = new WeakMap<TokenKey, Map<string, ReturnType<typeof importJWK>>>();
  readonly #slots = new Slots(CHECKS_AT_ONCE);

  /** Returns the claims and the key that signed them, or undefined if none of `keys` did. */
  async verify(
    token: Token,
    keys: readonly TokenKey[],
    gone: () => boolean,
  ): Promise<SignedClaims | undefined> {
    if (keys.length === 0) return undefined;
    return await this.#slots.run(async () => {
      for (const key of keys) {
        if (gone()) break;
        const payload = await this.#signedBy(token, key);
        if (payload !== undefined) return { key, claims: claimsIn(payload) };
      }
      return undefined;
    });
  }

  async #signedBy({ text, alg }: Token, key: TokenKey): Promise<Uint8Array | undefined> {
    const imported = this.#imported.getOrInsert(key, new Map());
    if (!imported.has(alg)) imported.set(alg, importJWK({ ...key.jwk }, alg));
    try {
      return (await compactVerify(text, await imported.get(alg)!, { algorithms: [alg] })).payload;
    } catch {
      // A wrong signature, a malformed one and an unknown `crit` all mean the same to the caller.
      return undefined;
    }
  }
}

function claimsIn(payload: Uint8Array): SignedClaims["claims"] {
  try {
    const claims = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(payload));
    return isObject(claims) ? claims : undefined;
  } catch {
    return undefined;
  }
}
