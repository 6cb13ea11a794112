/** The roots here are made by the test, and have only the names of the real ones. */
import assert from "node:assert/strict";
import { systemAuthorities } from "../../src/platform/tls/authorities.ts";
import { connectTls } from "../../src/platform/tls/client.ts";
import { printable } from "../support/certificate_cases.ts";
import { Certified } from "../support/certificates.ts";
import { recordingServer } from "../support/tls_server.ts";

const DISTRUSTED = ["emSign ECC Root CA - C3", "emSign ECC Root CA - G3", "emSign Root CA - C1"];

/** Each entry is what a server presents, and the system's list. */
function chainsBelow(name) {
  const root = Certified.authority(name);
  const other = Certified.authority("other");
  const copy = other.issue({ commonName: name, authority: true, sameKeyAs: root });
  const middle = root.issue({ commonName: "middle", authority: true });
  const own = { commonName: "localhost" };
  const below = (issuer, subject = own) => issuer.issue(subject).withChain(middle);
  return {
    "directly": [root.issue(own), root],
    "through an intermediate": [below(middle), root],
    "in version 1": [below(middle, { ...own, version: 1 }), root],
    // The runtime's refusal of such a chain does not count.
    "with a name in another spelling": [below(middle.writingItsName(printable("MIDDLE"))), root],
    "through a copy that another root has signed": [below(middle).withChain(copy), other],
    "through a listed intermediate": [middle.issue(own), middle],
  };
}

for (const name of [...DISTRUSTED, "emSign Root CA - G1"]) {
  const isTrusted = !DISTRUSTED.includes(name);
  Deno.test(`a server below ${name} is ${isTrusted ? "trusted" : "refused, even if it is listed"}`, async () => {
    const list = Deno.makeTempFileSync();
    using _ = { [Symbol.dispose]: () => Deno.removeSync(list) };
    for (const [how, [presented, listed]] of Object.entries(chainsBelow(name))) {
      await using server = await recordingServer(presented);
      Deno.writeTextFileSync(list, listed.cert);
      for (const verify of ["host", "chain"]) {
        const { signal } = new AbortController();
        const ca = systemAuthorities([list]);
        const attempt = connectTls({ host: "localhost", port: server.port, verify, ca, signal });
        if (isTrusted) (await attempt).destroy();
        else await assert.rejects(attempt, /distrusted even in a CA file/, how);
      }
    }
  });
}

Deno.test("a machine without a list gets the built-in one, which lacks the distrusted roots", () => {
  const names = systemAuthorities([]).split("-----END CERTIFICATE-----")
    .map((pem) => atob(pem.replace("-----BEGIN CERTIFICATE-----", ""))).join();
  assert.ok(names.includes("ISRG Root X1"));
  assert.deepEqual(DISTRUSTED.filter((name) => names.includes(name)), []);
});
