/** The runtime's TLS cannot present unusually encoded certificates, so OpenSSL plays the peer. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createPrivateKey } from "node:crypto";
import { connectTls } from "../../../src/platform/tls/client.ts";
import { BrokerProcess, configurationText, temporaryPlace } from "../../support/broker_process.ts";
import { printable } from "../../support/certificate_cases.ts";
import { Certified, der } from "../../support/certificates.ts";
import { encodeConnect, encodeDisconnect } from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { servers, write } from "../../support/tls_listeners.ts";

const withExtension = (hex) => (fields) =>
  fields.with(-1, der(0xa3, der(0x30, der(0x30, Buffer.from(hex, "hex")))));

/** Changes to a version 3 certificate, and whether the runtime still checks the peer's key. */
const ENCODINGS = [
  ["no extensions", (fields) => fields.slice(0, -1), true],
  ["a critical flag that is written as false", withExtension("0603551d1301010004023000"), true],
  ["a critical flag of 1", withExtension("0603551d1301010104023000"), false],
  ["a length that is too long", withExtension("0603551d130406308103010100"), false],
  ["bytes after an extension's value", withExtension("0603551d13040430000500"), false],
];

/** OpenSSL compares only the public part of a key with the certificate. */
function withOtherSecret(pem) {
  const key = Buffer.from(createPrivateKey(pem).export({ type: "sec1", format: "der" }));
  key[20] ^= 1;
  const lines = key.toString("base64").replace(/.{64}/g, "$&\n");
  return `-----BEGIN EC PRIVATE KEY-----\n${lines}\n-----END EC PRIVATE KEY-----\n`;
}

function openssl(place, cert, key, args) {
  const files = ["-cert", write(place, "peer.crt", cert), "-key", write(place, "peer.key", key)];
  const pipes = { stdin: "piped", stdout: "piped", stderr: "null" };
  return new Deno.Command("openssl", { args: [...args, ...files], ...pipes }).spawn();
}

for (const [name, rewrite, isChecked] of ENCODINGS) {
  Deno.test(`a server whose certificate has ${name} needs its key`, async () => {
    const place = temporaryPlace();
    using _ = { [Symbol.dispose]: () => Deno.removeSync(place.directory, { recursive: true }) };
    const { cert, key } = servers.issue({ commonName: "localhost", rewrite });
    const outcome = async (key, ...flags) => {
      const port = freePort();
      const args = ["s_server", "-accept", `127.0.0.1:${port}`, "-www", ...flags];
      await using server = openssl(place, cert, key, args);
      await server.stdin.close();
      for await (const chunk of server.stdout.values({ preventCancel: true })) {
        if (Buffer.from(chunk).includes("ACCEPT")) break;
      }
      const { signal } = new AbortController();
      try {
        const options = { host: "localhost", port, verify: "host", ca: servers.cert, signal };
        (await connectTls(options)).destroy();
        return "connected";
      } catch (error) {
        return error.message;
      } finally {
        await server.stdout.cancel();
      }
    };
    assert.equal(await outcome(key), "connected");
    assert.match(await outcome(key, "-tls1_3"), isChecked ? /^connected/ : /allow_unproved_server/);
    for (const flags of [[], ["-tls1_2"], ["-tls1_3"]]) {
      assert.match(await outcome(withOtherSecret(key), ...flags), /certificate/);
    }
  });
}

Deno.test("a copy of a client certificate is refused where the runtime cannot judge its chain", async () => {
  const authority = Certified.authority("plant").writingItsName(printable("Plant"));
  const devices = ENCODINGS.map(([name, rewrite, isChecked]) => ({
    ...authority.issue({ commonName: name, rewrite }),
    name,
    isChecked,
  }));
  const own = servers.issue({ commonName: "broker" });
  const port = freePort();
  await using broker = await BrokerProcess.start((place) => {
    const tls = {
      cert_file: write(place, "c", own.cert),
      key_file: write(place, "k", own.key),
      client_ca_file: write(place, "ca", authority.cert),
    };
    const tcp = [
      { name: "plain", address: `127.0.0.1:${place.port}` },
      { name: "secure", address: `127.0.0.1:${port}`, tls },
    ];
    return configurationText(place, { provider: "memory", listen: `tcp: ${JSON.stringify(tcp)}` });
  });
  const isAdmitted = async (cert, key) => {
    const args = ["s_client", "-quiet", "-connect", `127.0.0.1:${port}`];
    const client = openssl(broker.place, cert, key, args);
    const packets = [encodeConnect({ clientId: "device" }), encodeDisconnect()];
    await ReadableStream.from(packets).pipeTo(client.stdin);
    return (await client.output()).stdout[0] === 0x20;
  };
  for (const { name, cert, key, isChecked } of devices) {
    assert.equal(await isAdmitted(cert, withOtherSecret(key)), false, name);
    assert.equal(await isAdmitted(cert, key), isChecked, name);
  }
});
