import { Buffer } from "node:buffer";
import { createHash, randomBytes, timingSafeEqual } from "node:crypto";
import { addressFault, isLoopback, parseAddress } from "../../config/values/address.ts";
import { ApiError, type Json, wordFrom } from "../management/json.ts";
import type { Parsed } from "./table.ts";

const ALGORITHM_PREFIX = "rabbit_password_hashing_";
const ALGORITHMS = ["sha256", "sha512", "md5"].map((name) => ALGORITHM_PREFIX + name);

/** The length of the salt that begins each of RabbitMQ's password hashes. */
const SALT_BYTES = 4;

/** Everybody knows its password, so RabbitMQ too admits it only from the loopback. */
export const LOOPBACK_USER = "guest";

/** @param peer the client's `host:port` */
export function mayLogInFrom(user: string, peer: string): boolean {
  return user !== LOOPBACK_USER ||
    addressFault(peer) === undefined && isLoopback(parseAddress(peer));
}

type PasswordTest = (password: Uint8Array) => boolean;

/** A user without a password hash has no valid password. Throws an ApiError for an invalid user. */
export function userFrom(json: Json): Parsed<PasswordTest> {
  const hashing_algorithm = wordFrom(json.hashing_algorithm, "hashing_algorithm", ALGORITHMS);
  const hashed = (salt: Uint8Array, password: Uint8Array | string) =>
    Buffer.concat([
      salt,
      createHash(hashing_algorithm.slice(ALGORITHM_PREFIX.length)).update(salt).update(password)
        .digest(),
    ]);
  const password_hash = json.password_hash ??
    (typeof json.password === "string"
      ? hashed(randomBytes(SALT_BYTES), json.password).toString("base64")
      : "");
  if (typeof password_hash !== "string") throw new ApiError(400, "password_hash is not a text");
  const hash = Buffer.from(password_hash, "base64");
  return {
    json: { password_hash, hashing_algorithm },
    value(password) {
      const given = hashed(hash.subarray(0, SALT_BYTES), password);
      return given.length === hash.length && timingSafeEqual(given, hash);
    },
  };
}
