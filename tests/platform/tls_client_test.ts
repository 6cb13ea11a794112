import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:tls";
import { systemAuthorities } from "../../src/platform/tls/authorities.ts";
import { connectTls } from "../../src/platform/tls/client.ts";
import { certificatesIn } from "../../src/platform/tls/certificate.ts";
import { Certified, der } from "../support/certificates.ts";
import { freePort } from "../support/ports.ts";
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
  Deno.test(`a copy of a version 1 certificate (${algorithm}) is refused without its key`, async () => {
    const own = root.issue({ ...version1, algorithm });
    await using real = await recordingServer(own);
    assert.equal(await connect(real), "TLSv1.2");
    await using copy = await recordingServer(own.withKeyOf(root.issue({ algorithm })));
    await assert.rejects(connect(copy), /does not hold its key/);
    assert.deepEqual([real.heard, copy.heard], [["secret"], []]);
  });
}

Deno.test("much data crosses to a version 1 server and back", async () => {
  const { cert, key } = root.issue(version1);
  const server = createServer({ cert, key }, (socket) => socket.pipe(socket));
  const port = freePort();
  await once(server.listen(port, "127.0.0.1"), "listening");
  const { signal } = new AbortController();
  const socket = await connectTls({
    host: "localhost",
    port,
    verify: "host",
    ca: root.cert,
    signal,
  });
  const sent = randomBytes(3_000_000);
  socket.write(sent);
  const chunks = [];
  let length = 0;
  for await (const chunk of socket) {
    chunks.push(chunk);
    if ((length += chunk.length) === sent.length) break;
  }
  assert.ok(Buffer.concat(chunks).equals(sent));
  await once(server.close(), "close");
});

Deno.test("a version 1 server with only TLS 1.3 is refused, unless it is allowed", async () => {
  const warnings = [];
  const log = { warn: (message) => warnings.push(message) };
  const allowed = { log, allowUnprovedServer: true };
  const own = root.issue(version1);
  await using server = await recordingServer(own, { minVersion: "TLSv1.3" });
  await assert.rejects(connect(server, { log }), /allow_unproved_server/);
  assert.deepEqual(server.heard, []);
  for (const _ of [1, 2]) assert.equal(await connect(server, allowed), "TLSv1.3");
  assert.deepEqual(warnings, ["a server cannot prove that it holds the key of its certificate"]);
  await assert.rejects(connect(server, { ...allowed, host: "127.0.0.1" }), /does not match/);
  await using copy = await recordingServer(own.withKeyOf(root.issue({})));
  await assert.rejects(connect(copy, allowed), /does not hold its key/);
});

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
