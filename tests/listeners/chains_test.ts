import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { connectTls } from "../../src/platform/tls/client.ts";
import { peerChain } from "../../src/platform/tls/verifier.ts";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { encodeConnect } from "../support/mqtt_bytes.ts";
import { freePort } from "../support/ports.ts";
import { write } from "../support/tls_listeners.ts";
import { within } from "../support/wait.ts";

Deno.test("a listener sends only its own chain, also if authorities certify each other", async () => {
  const [old, next, root] = ["old", "next", "root"].map((name) => Certified.authority(name));
  const issuing = root.issue({ commonName: "issuing", authority: true });
  const own = issuing.issue({ commonName: "broker", dns: ["localhost"] });
  const ca = [
    next.issue({ commonName: "old", authority: true, sameKeyAs: old }),
    old.issue({ commonName: "next", authority: true, sameKeyAs: next }),
    ...[old, next, issuing, root],
  ].map(({ cert }) => cert).join("");
  const [port, otherPort] = [freePort(), freePort()];
  await using broker = await BrokerProcess.start((place) => {
    const listener = (name, port, { cert, key }) => ({
      name,
      address: `127.0.0.1:${port}`,
      tls: {
        cert_file: write(place, `${name}.crt`, cert),
        key_file: write(place, `${name}.key`, key),
        client_ca_file: write(place, "ca", ca),
      },
    });
    const tcp = [
      { name: "plain", address: `127.0.0.1:${place.port}` },
      listener("own", port, own),
      listener("crossed", otherPort, old.issue({ commonName: "broker", dns: ["localhost"] })),
    ];
    return configurationText(place, { provider: "memory", listen: `tcp: ${JSON.stringify(tcp)}` });
  });
  const chainFor = async (port, { cert, key }) => {
    const { signal } = new AbortController();
    const options = { host: "localhost", port, verify: "host", ca, cert, key, signal };
    const socket = await within("the handshake", connectTls(options));
    const chain = peerChain(socket).map((der) => Buffer.from(der));
    socket.write(encodeConnect({ clientId: "device" }));
    const [connack] = await within("a CONNACK", once(socket, "data"));
    socket.destroy();
    assert.deepEqual([connack[0], connack[3]], [0x20, 0]);
    return chain;
  };
  const expected = [own, issuing].map(({ der }) => Buffer.from(der));
  assert.deepEqual(await chainFor(port, old.issue({ commonName: "device" })), expected);
  broker.signal("SIGHUP");
  await broker.line(/msg="?reloaded/);
  assert.deepEqual(await chainFor(port, next.issue({ commonName: "device" })), expected);
  assert.equal((await chainFor(otherPort, old.issue({ commonName: "device" }))).length, 2);
});
