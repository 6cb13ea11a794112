import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { ClientTrust, revokedBy } from "../../src/listeners/tls/client_trust.ts";
import { certificatesIn } from "../../src/platform/tls/certificate.ts";
import { printable } from "../support/certificate_cases.ts";
import { Certified } from "../support/certificates.ts";

Deno.test("with require_crl, a certificate is refused once its issuer's newest list has expired", async () => {
  const authority = Certified.authority("plant");
  const [old, newest] = [new Date("2030-01-02T03:04:05Z"), new Date("2031-02-03T04:05:06Z")];
  const lists = revokedBy(authority.revokeUntil(newest) + authority.revokeUntil(old))!;
  const trust = (required: boolean) =>
    new ClientTrust(certificatesIn(authority.cert), lists, required);
  const verified = await trust(true).verify(
    [authority.issue({ commonName: "pump" }).der],
    Date.now(),
  );
  assert.ok(typeof verified !== "string");
  assert.equal(trust(true).withoutList(verified.proof, +newest), undefined);
  assert.match(trust(true).withoutList(verified.proof, +newest + 1)!, /has expired/);
  assert.equal(trust(false).withoutList(verified.proof, +newest + 1), undefined);
});

Deno.test("a list revokes whatever the spelling of its issuer, also for a session of an earlier version", async () => {
  const authority = Certified.authority("Plant CA");
  const [stolen, good] = ["stolen", "good"].map((commonName) => authority.issue({ commonName }));
  const lists = revokedBy(authority.writingItsName(printable("plant  ca")).revoke(stolen))!;
  const trust = new ClientTrust(certificatesIn(authority.cert), lists, true);
  for (const client of [stolen, good]) {
    const { proof } = await trust.verify([client.der], Date.now());
    const [{ issuer, serial }] = certificatesIn(client.cert);
    const id = createHash("sha256").update(issuer.bytes).digest("base64").slice(0, 22);
    assert.equal(trust.withoutList(proof, Date.now()), undefined);
    for (const each of [proof, { ...proof, serials: [`${id}:${serial}`] }]) {
      assert.equal(trust.withdrawn(each) !== undefined, client === stolen);
    }
  }
});
