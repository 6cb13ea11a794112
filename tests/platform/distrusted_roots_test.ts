import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { rootCertificates } from "node:tls";
import { systemAuthorities } from "../../src/platform/tls/authorities.ts";
import { certificatesIn } from "../../src/platform/tls/certificate.ts";

const DISTRUSTED = ["emSign ECC Root CA - C3", "emSign ECC Root CA - G3", "emSign Root CA - C1"];
const ALL = rootCertificates.join("\n");

/** Returns the names of the runtime's roots that `pem` lacks. */
function missingFrom(pem) {
  const present = certificatesIn(pem);
  return certificatesIn(ALL)
    .filter(({ der }) => !present.some((each) => each.der.equals(der)))
    .map(({ commonNames }) => commonNames[0]).sort();
}

function fileOfAllRoots() {
  const path = Deno.makeTempFileSync();
  Deno.writeTextFileSync(path, ALL);
  return { path, [Symbol.dispose]: () => Deno.removeSync(path) };
}

Deno.test("the built-in list lacks the three distrusted roots, and a system's list stays whole", () => {
  using file = fileOfAllRoots();
  assert.deepEqual(missingFrom(systemAuthorities([`${file.path}.missing`])), DISTRUSTED);
  assert.equal(systemAuthorities([file.path]), ALL);
});

Deno.test("PostgreSQL's further roots lack the distrusted ones, unless a variable names them", () => {
  using file = fileOfAllRoots();
  const source = import.meta.resolve("../../src/platform/tls/authorities.ts");
  const script = `console.log((await import("${source}")).runtimeAuthorities())`;
  const missingWith = (variables) => {
    const env = { ...Deno.env.toObject(), NODE_EXTRA_CA_CERTS: "", ...variables };
    return missingFrom(execFileSync(Deno.execPath(), ["eval", script], { env }).toString());
  };
  const builtIn = { DENO_TLS_CA_STORE: "mozilla" };
  assert.deepEqual(missingWith(builtIn), DISTRUSTED);
  assert.deepEqual(missingWith({ ...builtIn, NODE_EXTRA_CA_CERTS: file.path }), []);
  assert.deepEqual(missingWith({ DENO_TLS_CA_STORE: "system", SSL_CERT_FILE: file.path }), []);
});
