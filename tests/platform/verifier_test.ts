import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash, createPublicKey, generateKeyPairSync } from "node:crypto";
import { p521 } from "@noble/curves/nist.js";
import * as fc from "fast-check";
import { authoritiesIn } from "../../src/platform/tls/authorities.ts";
import { certificatesIn } from "../../src/platform/tls/certificate.ts";
import { isSignedBy } from "../../src/platform/tls/signature.ts";
import { verifyChain } from "../../src/platform/tls/verifier.ts";
import { Certified, der } from "../support/certificates.ts";
import { seeded } from "../support/random.ts";

const root = Certified.authority("root");

async function faultOf(chain, host, authorities = certificatesIn(root.cert), nowMs = Date.now()) {
  return (await verifyChain(chain, { authorities, purpose: "server", host, nowMs })).fault;
}

Deno.test("wildcards, letter case and addresses match as they do in libpq", async () => {
  const ipv6 = der(0x87, Buffer.from("20010db8000000000000000000000001", "hex"));
  for (
    const [subject, matching, others] of [
      [
        { dns: ["*.plant.example"] },
        ["db.plant.example", "DB.Plant.example", "db.plant.example."],
        ["plant.example", "a.db.plant.example", "db.plant.example.org", "dbplant.example"],
      ],
      [{ commonName: "*.plant.example", version: 1 }, ["db.plant.example"], ["plant.example"]],
      [{ dns: ["*", "*.example", "db.*.example"] }, [], ["db", "db.example", "db.a.example"]],
      [{ dns: ["*.0.0.1"] }, [], ["127.0.0.1"]],
      [{ dns: ["a.example, DNS:b.example", "c.example\0.org"] }, [], ["b.example", "c.example"]],
      [{ otherNames: [ipv6] }, ["2001:db8::1", "2001:DB8:0::1"], ["2001:db8::2", "::1"]],
      [{ commonName: "10.0.0.1", addresses: ["10.0.0.2"] }, ["10.0.0.2"], ["10.0.0.1"]],
      [{ commonName: "db", addresses: ["10.0.0.2"] }, ["db"], ["other"]],
    ]
  ) {
    const chain = [root.issue(subject).der];
    for (const host of matching) assert.equal(await faultOf(chain, host), undefined, host);
    for (const host of others) {
      assert.match(await faultOf(chain, host) ?? "", /does not match/, host);
    }
    assert.equal(await faultOf(chain, undefined), undefined);
  }
});

// OpenSSL made these files. Each holds a certificate for localhost, and then its authority.
for (const { name } of Deno.readDirSync(new URL("certificates", import.meta.url))) {
  Deno.test(`the signature in ${name} is checked`, async () => {
    const file = new URL(`certificates/${name}`, import.meta.url);
    const [own, authority] = certificatesIn(Deno.readTextFileSync(file));
    const check = (bytes) => faultOf([bytes], "localhost", [authority], own.notBefore);
    if (name.includes("sha1")) return assert.match(await check(own.der), /weak/);
    assert.equal(await check(own.der), undefined);
    // The last bytes of the key and of the signature.
    for (const at of [own.signed.length + 2, own.der.length - 1]) {
      const changed = Buffer.from(own.der);
      changed[at] ^= 1;
      assert.match(await check(changed) ?? "", /no trusted authority has signed it/);
    }
  });
}

Deno.test("a certificate with any changed byte, or in another encoding, is refused", async () => {
  const own = root.issue({ commonName: "db", dns: ["db"], purpose: "server" }).der;
  assert.equal(await faultOf([own], "db"), undefined);
  const places = fc.integer({ min: 0, max: own.length - 1 });
  await fc.assert(
    fc.asyncProperty(places, fc.integer({ min: 1, max: 255 }), async (at, bits) => {
      assert.ok(await faultOf([own.with(at, own[at] ^ bits)], "db"));
    }),
    { seed: seeded("verifier").seed | 0, numRuns: 500 },
  );
  assert.equal(
    await faultOf([Uint8Array.of(0x30, 0x83, 0, ...own.subarray(2))], "db"),
    "cannot be read",
  );
  assert.equal(await faultOf([Uint8Array.of(...own, 5, 0)], "db"), "cannot be read");
});

Deno.test("an unknown critical extension is refused", async () => {
  const own = root.issue({ commonName: "db", unknownCriticalExtension: true });
  assert.match(await faultOf([own.der], "db"), /unknown critical extension/);
});

Deno.test("an expired authority does not hide its renewal", async () => {
  const subject = { commonName: "middle", authority: true };
  const renewed = root.issue(subject);
  const expired = root.issue({ ...subject, sameKeyAs: renewed, notAfter: new Date(0) });
  const own = renewed.issue({ commonName: "db" }).der;
  assert.match(await faultOf([own, expired.der], "db"), /expired/);
  assert.equal(await faultOf([own, expired.der, renewed.der], "db"), undefined);
});

Deno.test("both forms of a P-521 signature are accepted", async () => {
  const key = generateKeyPairSync("ec", { namedCurve: "secp521r1" }).privateKey;
  const pem = key.export({ type: "pkcs8", format: "pem" });
  const publicKey = createPublicKey(pem).export({ type: "spki", format: "der" });
  const data = Buffer.from("data");
  const digest = createHash("sha256").update(data).digest();
  const secret = Buffer.from(key.export({ format: "jwk" }).d, "base64url");
  const { r, s } = p521.Signature.fromBytes(p521.sign(digest, secret, { prehash: false }));
  for (const each of [s, p521.Point.Fn.ORDER - s]) {
    const signature = new p521.Signature(r, each).toBytes("der");
    const scheme = { kind: "ec", hash: "sha256" };
    assert.ok(await isSignedBy({ publicKey }, scheme, data, signature));
    assert.ok(!await isSignedBy({ publicKey }, scheme, digest, signature));
    assert.ok(!await isSignedBy({ publicKey }, scheme, data, signature.subarray(1)));
  }
});

Deno.test("authorities are parsed once for each content, and old contents are forgotten", () => {
  const first = authoritiesIn(root.cert);
  assert.equal(authoritiesIn([...root.cert].join("")), first);
  const other = Certified.authority("root");
  assert.ok(authoritiesIn(other.cert).all[0].der.equals(other.der));
  for (const filler of "abc") authoritiesIn(filler.repeat(600_000));
  assert.notEqual(authoritiesIn(root.cert), first);
});
