/** Each kind of outgoing connection refuses a server that has not proved its key, and names the key. */
import assert from "node:assert/strict";
import {
  BrokerProcess,
  configurationText,
  runToEnd,
  temporaryPlace,
} from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { encodeConnect, encodePublish, join } from "../support/mqtt_bytes.ts";
import { write } from "../support/tls_listeners.ts";
import { recordingServer } from "../support/tls_server.ts";
import { until } from "../support/wait.ts";

const own = Certified.selfSigned({ commonName: "localhost", version: 1 });
const impostor = (postgresql = false) =>
  recordingServer(own.withKeyOf(own.issue({})), { minVersion: "TLSv1.3", postgresql });

for (const allowed of [false, true]) {
  const key = allowed ? { allow_unproved_server: true } : {};

  Deno.test(`bridges, webhooks, back ends and key sets follow allow_unproved_server: ${allowed}`, async () => {
    await using bridge = await impostor();
    await using webhook = await impostor();
    await using backEnd = await impostor();
    await using keySet = await impostor();
    await using broker = await BrokerProcess.start((place) => {
      const tls = { ca_file: write(place, "ca", own.cert), ...key };
      const topics = [{ direction: "out", filter: "bell" }];
      const auth = {
        http: { dialect: "go-auth", url: `https://localhost:${backEnd.port}/`, ...tls },
        jwt: { jwks_url: `https://localhost:${keySet.port}/`, audience: "a", issuer: "i", ...tls },
      };
      const bridges = {
        uplink: {
          peer: `tls://localhost:${bridge.port}`,
          client_id: "a",
          topics: [{ ...topics[0], topic: "bell" }],
          ...tls,
        },
        hook: { peer: `https://localhost:${webhook.port}/`, topics, ...tls },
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
    for (
      const [{ heard }, named] of [
        [bridge, /uplink/],
        [webhook, /hook\b/],
        [backEnd, /back end/],
        [keySet, /key set|jwks|keys/],
      ]
    ) {
      if (allowed) await until(`a request for ${named}`, () => heard.length > 0);
      else {
        await broker.line(new RegExp(`(${named.source}).*allow_unproved_server`));
        assert.deepEqual(heard, []);
      }
    }
  });

  Deno.test(`PostgreSQL follows allow_unproved_server: ${allowed}`, async () => {
    await using server = await impostor(true);
    const place = temporaryPlace();
    using _ = { [Symbol.dispose]: () => Deno.removeSync(place.directory, { recursive: true }) };
    const query = `sslmode=verify-full&sslrootcert=${write(place, "ca", own.cert)}`;
    const url = `postgresql://saguin@localhost:${server.port}/plant?${query}`;
    const providerKeys = allowed ? "allow_unproved_server: true" : undefined;
    const file = write(place, "c.yaml", configurationText(place, { url, providerKeys }));
    const { stderr } = await runToEnd(["--config", file]);
    assert.equal(server.heard.length > 0, allowed, stderr);
    assert.equal(stderr.includes("allow_unproved_server"), !allowed, stderr);
  });
}
