import assert from "node:assert/strict";
import { ClientTrust, revokedBy } from "../../src/listeners/client_trust.ts";
import { certificatesIn } from "../../src/platform/tls/certificate.ts";
import { Certified } from "../support/certificates.ts";

Deno.test("R10 with require_crl, a certificate is refused once its issuer's newest list has expired", () => {
  const authority = Certified.authority("plant");
  const [old, newest] = [new Date("2030-01-02T03:04:05Z"), new Date("2031-02-03T04:05:06Z")];
  const lists = revokedBy(authority.revokeUntil(newest) + authority.revokeUntil(old))!;
  const trust = (required: boolean) =>
    new ClientTrust(certificatesIn(authority.cert), lists, required);
  const verified = trust(true).verify([authority.issue({ commonName: "pump" }).der], Date.now());
  assert.ok(typeof verified !== "string");
  assert.equal(trust(true).withoutList(verified.proof, +newest), undefined);
  assert.match(trust(true).withoutList(verified.proof, +newest + 1)!, /has expired/);
  assert.equal(trust(false).withoutList(verified.proof, +newest + 1), undefined);
});
