import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:tls";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { chainCases } from "../support/certificate_cases.ts";
import { encodeConnect } from "../support/mqtt_bytes.ts";
import { freePort } from "../support/ports.ts";
import { servers, write } from "../support/tls_listeners.ts";

async function isAdmitted(port, { cert, key }) {
  const socket = connect({ host: "localhost", port, ca: servers.cert, cert, key });
  socket.on("error", () => {}).write(encodeConnect({ clientId: "device" }));
  const closed = new Promise((resolve) => socket.on("close", () => resolve([])));
  const [answer] = await Promise.race([once(socket, "data").catch(() => []), closed]);
  socket.destroy();
  return answer?.[0] === 0x20;
}

Deno.test("a listener admits only verified client certificates, and none of version 1", async (t) => {
  const cases = [...chainCases(3, "client"), ...chainCases(1, "client")];
  const ports = cases.map(() => freePort());
  const own = servers.issue({ commonName: "broker", dns: ["localhost"] });
  await using broker = await BrokerProcess.start((place) => {
    const files = { cert_file: write(place, "c", own.cert), key_file: write(place, "k", own.key) };
    const tcp = cases.map(({ trusted }, i) => ({
      name: `case${i}`,
      address: `127.0.0.1:${ports[i]}`,
      tls: { ...files, client_ca_file: write(place, `${i}.pem`, trusted) },
    }));
    const plain = { name: "plain", address: `127.0.0.1:${place.port}` };
    const listen = `tcp: ${JSON.stringify([plain, ...tcp])}`;
    return configurationText(place, { provider: "memory", listen });
  });
  for (const [i, { name, presented, refused }] of cases.entries()) {
    await t.step(name, async () => {
      const admitted = refused === undefined && name.startsWith("version 3");
      // The second connection meets what the listener remembers of the first.
      for (const _ of [1, 2]) assert.equal(await isAdmitted(ports[i], presented), admitted);
    });
  }
  await broker.line(
    /was not verified: it relies on the issuer .*root.*, which is not an authority/,
  );
});
