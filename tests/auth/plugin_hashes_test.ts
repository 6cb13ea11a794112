import assert from "node:assert/strict";
import { pbkdf2Sync } from "node:crypto";
import { isPassword, readHash } from "../../src/passwords/hash.ts";

const utf8 = (text: string) => new TextEncoder().encode(text);

/** A test vector of Argon2's reference implementation, for the password `password`. */
const ARGON2 =
  "$argon2id$v=19$m=256,t=2,p=2$c29tZXNhbHQ$bQk8UB/VmZZF4Oo79iDXuL5/0ttZwg2f/5U52iv1cDc";

function pbkdf2(algorithm: string, bytes: number): string {
  const digest = pbkdf2Sync("password", "sixteen bytes ..", 50, bytes, algorithm);
  return `PBKDF2$${algorithm}$50$${btoa("sixteen bytes ..")}$${digest.toString("base64")}`;
}

Deno.test("the hashes of mosquitto-go-auth admit their password and no other", async () => {
  for (const text of [ARGON2, pbkdf2("sha512", 64), pbkdf2("sha512", 32), pbkdf2("sha256", 32)]) {
    const hash = readHash(text);
    assert.ok(!("fault" in hash), text);
    assert.equal(await isPassword(hash, utf8("password")), true);
    assert.equal(await isPassword(hash, utf8("passwore")), false);
    assert.equal(await isPassword(hash, utf8("")), false);
  }
});

Deno.test("a plugin's hash is refused if it is too short or too costly to check", () => {
  for (
    const text of [
      pbkdf2("sha512", 8),
      pbkdf2("sha1", 20),
      pbkdf2("sha512", 64).replace("$50$", "$10000001$"),
      ARGON2.replace("m=256", "m=65537"),
      ARGON2.replace("t=2", "t=33"),
      ARGON2.replace("p=2", "p=0"),
      ARGON2.replace("v=19", "v=16"),
    ]
  ) assert.ok("fault" in readHash(text), text);
});
