/** Each kind of outgoing connection refuses these servers, and says why. */
import assert from "node:assert/strict";
import { createServer } from "node:net";
import { listening, relay } from "../../bridge/peers.ts";
import {
  BrokerProcess,
  configurationText,
  runToEnd,
  temporaryPlace,
} from "../../support/broker_process.ts";
import { Certified } from "../../support/certificates.ts";
import { encodeConnect, encodePublish, join } from "../../support/mqtt_bytes.ts";
import { write } from "../../support/tls_listeners.ts";
import { LOOSE_ENCODINGS, opensslServer, withOtherSecret } from "./openssl_peer.ts";

const root = Certified.authority("root");
const distrusted = Certified.authority("emSign ECC Root CA - G3");
const old = root.issue({ commonName: "localhost", version: 1 });
const ROOTS = root.cert + distrusted.cert;

const SERVERS = [
  [
    "a server without its key",
    { ...old, key: withOtherSecret(old.key) },
    "not belong to the peer's key",
  ],
  [
    "a loosely encoded certificate",
    root.issue({ commonName: "localhost", rewrite: LOOSE_ENCODINGS["a critical flag of 1"] }),
    "not in strict DER.*give the peer a new certificate",
  ],
  ["a distrusted root", distrusted.issue({ dns: ["localhost"] }), "emSign.*another authority"],
];

/** Answers PostgreSQL's request for TLS, and then passes the connection on. */
function postgresqlBefore(server) {
  return listening(createServer((socket) =>
    socket.on("error", () => {}).once("data", () => {
      socket.write("S");
      relay(socket, server.port);
    })
  ));
}

for (const [name, { cert, key }, reason] of SERVERS) {
  Deno.test(`bridges, webhooks, back ends and key sets refuse ${name}`, async () => {
    await using server = await opensslServer(cert, key);
    const address = `localhost:${server.port}`;
    await using broker = await BrokerProcess.start((place) => {
      const tls = { ca_file: write(place, "ca", ROOTS) };
      const topics = [{ direction: "out", filter: "bell" }];
      const auth = {
        http: { dialect: "go-auth", url: `https://${address}/`, ...tls },
        jwt: { jwks_url: `https://${address}/`, audience: "a", issuer: "i", ...tls },
      };
      const mqtt = { topics: [{ ...topics[0], topic: "bell" }], ...tls };
      const bridges = {
        uplink: { peer: `tls://${address}`, client_id: "a", ...mqtt },
        tunnel: { peer: `wss://${address}/mqtt`, client_id: "b", ...mqtt },
        hook: { peer: `https://${address}/`, topics, ...tls },
      };
      const sections = { mqtt: "allow_anonymous: true", broker: `auth: ${JSON.stringify(auth)}` };
      return `${configurationText(place, sections)}bridges: ${JSON.stringify(bridges)}\n`;
    });
    const open = () => Deno.connect({ hostname: "127.0.0.1", port: broker.place.port });
    using bell = await open();
    await bell.write(
      join(
        encodeConnect({ clientId: "bell" }),
        encodePublish({ topic: "bell", qos: 1, packetId: 1 }),
      ),
    );
    using pump = await open();
    await pump.write(encodeConnect({ clientId: "pump", userName: "pump", password: "secret" }));
    for (const named of ["uplink", "tunnel", "hook\\b", "back end", "key set|jwks|keys"]) {
      await broker.line(new RegExp(`(${named}).*${reason}`));
    }
  });

  Deno.test(`PostgreSQL's client refuses ${name}`, async () => {
    await using server = await opensslServer(cert, key);
    using front = postgresqlBefore(server);
    const place = temporaryPlace();
    using _ = { [Symbol.dispose]: () => Deno.removeSync(place.directory, { recursive: true }) };
    const query = `sslmode=verify-full&sslrootcert=${write(place, "ca", ROOTS)}`;
    const url = `postgresql://saguin@localhost:${front.port}/plant?${query}`;
    const file = write(place, "c.yaml", configurationText(place, { url }));
    assert.match((await runToEnd(["--config", file])).stderr, new RegExp(reason));
  });
}
