/** The runtime checks that a peer holds the key of its certificate, however that is encoded. */
import assert from "node:assert/strict";
import { connectTls } from "../../../src/platform/tls/client.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { printable } from "../../support/certificate_cases.ts";
import { Certified } from "../../support/certificates.ts";
import { encodeConnect, encodeDisconnect } from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { servers, write } from "../../support/tls_listeners.ts";
import {
  LOOSE_ENCODINGS,
  openssl,
  opensslServer,
  withExtension,
  withOtherSecret,
} from "./openssl_peer.ts";

const REFUSAL =
  /certificate is not in strict DER.*does not belong to the peer's key; give the peer a new/;

/** Kinds of certificate, and whether a server and a client with one are accepted. */
const KINDS = [
  ["no extensions", { rewrite: (fields) => fields.slice(0, -1) }, true, true],
  ["a critical flag of false", { rewrite: withExtension("0603551d1301010004023000") }, true, true],
  ["version 1", { version: 1 }, true, false],
  ["version 1 and an RSA key", { version: 1, algorithm: "rsa" }, true, false],
  ...Object.entries(LOOSE_ENCODINGS).map(([name, rewrite]) => [name, { rewrite }, false, false]),
];

for (const [name, subject, isAccepted] of KINDS) {
  Deno.test(`a server whose certificate has ${name} ${isAccepted ? "needs its key" : "is refused"}`, async () => {
    const { cert, key } = servers.issue({ commonName: "localhost", ...subject });
    for (const version of ["-tls1_2", "-tls1_3"]) {
      await using real = await opensslServer(cert, key, version);
      await using copy = await opensslServer(cert, withOtherSecret(key), version);
      for (const verify of ["host", "nothing"]) {
        const connect = async ({ port }) => {
          const { signal } = new AbortController();
          (await connectTls({ host: "localhost", port, verify, ca: servers.cert, signal }))
            .destroy();
        };
        if (isAccepted) await connect(real);
        else await assert.rejects(connect(real), REFUSAL);
        await assert.rejects(connect(copy), REFUSAL);
      }
    }
  });
}

Deno.test("a copy of a client certificate is refused where the runtime cannot judge its chain", async () => {
  const authority = Certified.authority("plant").writingItsName(printable("Plant"));
  const old = Certified.selfSigned({ commonName: "old root", version: 1 });
  const own = servers.issue({ commonName: "broker" });
  const port = freePort();
  await using broker = await BrokerProcess.start((place) => {
    const tls = {
      cert_file: write(place, "c", own.cert),
      key_file: write(place, "k", own.key),
      client_ca_file: write(place, "ca", authority.cert + old.cert),
    };
    const tcp = [
      { name: "plain", address: `127.0.0.1:${place.port}` },
      { name: "secure", address: `127.0.0.1:${port}`, tls },
    ];
    return configurationText(place, { provider: "memory", listen: `tcp: ${JSON.stringify(tcp)}` });
  });
  const isAdmitted = async (cert, key) => {
    const args = ["s_client", "-quiet", "-connect", `127.0.0.1:${port}`];
    const client = openssl(broker.place.directory, cert, key, args);
    const packets = [encodeConnect({ clientId: "device" }), encodeDisconnect()];
    await ReadableStream.from(packets).pipeTo(client.stdin);
    return (await client.output()).stdout[0] === 0x20;
  };
  for (const [name, subject, , isAccepted] of KINDS) {
    const { cert, key } = authority.issue({ commonName: name, ...subject });
    assert.equal(await isAdmitted(cert, withOtherSecret(key)), false, name);
    assert.equal(await isAdmitted(cert, key), isAccepted, name);
  }
  // Anybody may have a copy of an authority's certificate.
  assert.equal(await isAdmitted(old.cert, withOtherSecret(old.key)), false);
  await broker.line(REFUSAL);
});
