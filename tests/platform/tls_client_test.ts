import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { systemAuthorities } from "../../src/platform/tls/authorities.ts";
import { connectTls } from "../../src/platform/tls/client.ts";
import { certificatesIn } from "../../src/platform/tls/certificate.ts";
import { Certified, der } from "../support/certificates.ts";
import { recordingServer } from "../support/tls_server.ts";

const root = Certified.authority("root");
const version1 = { commonName: "localhost", version: 1 };

/** Connects, waits for the server's answer, which follows its session tickets, and returns the version. */
async function connect({ port }, options = {}) {
  const abort = new AbortController();
  try {
    const { signal } = abort;
    const given = { host: "localhost", port, verify: "host", ca: root.cert, signal, ...options };
    const socket = await connectTls(given);
    const protocol = socket.getProtocol();
    socket.write("secret");
    await socket.toArray();
    return protocol;
  } finally {
    abort.abort();
  }
}

for (const algorithm of ["ecdsa", "rsa"]) {
  for (const version of ["TLSv1.2", "TLSv1.3"]) {
    Deno.test(`a server with a version 1 certificate (${algorithm}) may speak ${version}`, async () => {
      const only = { minVersion: version, maxVersion: version };
      await using server = await recordingServer(root.issue({ ...version1, algorithm }), only);
      assert.equal(await connect(server), version);
      await assert.rejects(connect(server, { host: "127.0.0.1" }), /does not match/);
      assert.deepEqual(server.heard, ["secret"]);
    });
  }
}

for (const [version, maxVersion] of [[1, "TLSv1.3"], [3, "TLSv1.2"], [3, "TLSv1.3"]]) {
  Deno.test(`no earlier session spares a server its check (version ${version}, ${maxVersion})`, async () => {
    const own = root.issue({ commonName: "localhost", version });
    await using server = await recordingServer(own, { maxVersion });
    const ca = Certified.authority("root").cert;
    await connect(server, { verify: "nothing", ca: undefined });
    await assert.rejects(connect(server, { ca }), /no trusted authority/);
    await connect(server);
    await connect(server);
    await assert.rejects(connect(server, { ca }), /no trusted authority/);
    await assert.rejects(connect(server, { ca: undefined }), /no trusted authority/);
    assert.equal(server.heard.length, 3);
  });
}

Deno.test("a server may change to another trusted authority, but not to one that was removed", async () => {
  const other = Certified.authority("other");
  const ca = root.cert + other.cert;
  const [first, second] = [root, other].map((it) => it.issue({ dns: ["localhost"] }));
  await using server = await recordingServer(first);
  for (const { cert, key } of [first, first, second, first, second]) {
    server.change({ cert, key });
    await connect(server, { ca });
  }
  await assert.rejects(connect(server, { ca: root.cert }), /no trusted authority/);
  assert.equal(server.heard.length, 5);
});

Deno.test("every authority of the system is read, and its name alone earns no trust", async () => {
  const bundle = systemAuthorities();
  const authorities = certificatesIn(bundle);
  assert.equal(authorities.length, bundle.split("-----BEGIN CERTIFICATE").length - 1);
  for (const each of authorities) {
    assert.equal(each.notAfter, new X509Certificate(each.der).validToDate.getTime());
  }
  const impostor = Certified.selfSigned({
    subject: der(0x30, authorities[0].subject.bytes),
    authority: true,
  });
  await using server = await recordingServer(impostor.issue(version1));
  await assert.rejects(connect(server, { ca: undefined }), /the peer's certificate/);
});
