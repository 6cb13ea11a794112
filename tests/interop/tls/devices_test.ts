/** TLS as small devices and renewals of certificates meet it, with openssl on the other side. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { connect as connectTcp } from "node:net";
import { Duplex } from "node:stream";
import { connect } from "node:tls";
import { tlsClient } from "../../mqtt/listeners/clients.ts";
import { BrokerProcess, configurationText, runToEnd } from "../../support/broker_process.ts";
import type { Certified } from "../../support/certificates.ts";
import {
  encodeConnect,
  encodeDisconnect,
  encodePublish,
  encodeSubscribe,
  join,
} from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { devices, servers, tls, write } from "../../support/tls_listeners.ts";
import { sleep, until, within } from "../../support/wait.ts";

function start(port: number, clients?: Certified): Promise<BrokerProcess> {
  return BrokerProcess.start((place) =>
    configurationText(place, {
      provider: "memory",
      listen: `tcp:
  - {name: plain, address: "127.0.0.1:${place.port}"}
  - {name: secure, address: "127.0.0.1:${port}", ${tls(place, "rsa", clients)}}`,
    })
  );
}

/** All that openssl prints. */
async function openssl(args: string, input?: Uint8Array, cwd?: string): Promise<string> {
  const child = new Deno.Command("openssl", {
    args: args.split(" "),
    cwd,
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  await ReadableStream.from(input === undefined ? [] : [input]).pipeTo(child.stdin);
  const { stdout, stderr } = await within("the end of openssl", child.output());
  return new TextDecoder().decode(join(stdout, stderr));
}

Deno.test("a handshake that fails is told by its alert", async () => {
  const port = freePort();
  await using _ = await start(port, devices);
  const said = (options: string) =>
    openssl(`s_client -ign_eof -connect 127.0.0.1:${port} ${options}`);
  assert.match(await said("-tls1_3"), /alert certificate required/);
  assert.match(await said("-tls1_2"), /alert certificate required/);
  assert.match(await said("-tls1_2 -cipher AES128-SHA"), /alert handshake failure/);
});

Deno.test("no record of TLS 1.2 is longer than the maximum fragment length of its client", async () => {
  const port = freePort();
  await using _ = await start(port);
  const said = await openssl(
    `s_client -ign_eof -connect 127.0.0.1:${port} -tls1_2 -maxfraglen 512 -msg`,
    join(
      encodeConnect({}),
      encodeSubscribe({ subscriptions: [{ filter: "live" }] }),
      encodePublish({ topic: "live", payload: "~".repeat(5_000) }),
      encodeDisconnect(),
    ),
  );
  const lengths = [...said.matchAll(/<<< .*\[length 0005\]\n +1[67] 03 03 (..) (..)/g)]
    .map(([, high, low]) => parseInt(high + low, 16));
  const NONCE_AND_TAG = 24;
  assert.equal(Math.max(...lengths), 512 + NONCE_AND_TAG);
  assert.ok(said.split("~").length > 5_000);
});

Deno.test("files that TLS cannot be served with are findings, and a reload keeps the old ones", async () => {
  const port = freePort();
  await using broker = await start(port);
  const { directory, place } = broker;
  const refusals = () => broker.lines.filter((line) => line.includes("nothing was reloaded"));
  const refused = async (finding: RegExp) => {
    const before = refusals().length;
    broker.signal("SIGHUP");
    assert.match(await until("the reload", () => refusals()[before]), finding);
    using client = await tlsClient(port, { trust: servers });
    await client.connect();
    await client.expectConnack();
  };
  const whole = Deno.readTextFileSync(`${directory}/rsa.crt`);
  write(place, "rsa.crt", "");
  await refused(/rsa.crt holds no certificate/);
  write(place, "rsa.crt", whole + servers.cert.slice(0, 200));
  await refused(/rsa.crt ends in the middle/);
  write(place, "rsa.crt", whole);
  write(place, "rsa.key", "");
  await refused(/rsa.key holds no private key/);
  for (const kind of ["ec -pkeyopt ec_paramgen_curve:secp256k1", "ed448", "rsa-pss", "rsa:1024"]) {
    await openssl(
      `req -x509 -newkey ${kind} -nodes -subj /CN=b -keyout rsa.key -out rsa.crt`,
      undefined,
      directory,
    );
    await refused(/rsa.key holds a key that TLS cannot be served with/);
  }
  const { code, stderr } = await runToEnd(["--check-config", `${directory}/saguin.yaml`]);
  assert.equal(code, 1);
  assert.match(stderr, /key_file .*\(RSA of 1024 bits\)/);
});

Deno.test("a client whose TLS record takes longer than its Keep Alive to arrive is alive", async () => {
  const port = freePort();
  await using _ = await start(port);
  const tcp = connectTcp(port, "127.0.0.1").on("error", () => {});
  const slow = new Duplex({
    read() {},
    async write(bytes: Buffer, _, done) {
      for (let at = 0; at < bytes.length; at += 250) {
        tcp.write(bytes.subarray(at, at + 250));
        await sleep(100);
      }
      done();
    },
  });
  tcp.on("data", (bytes) => slow.push(bytes));
  const socket = connect({ socket: slow, ca: servers.cert, servername: "localhost" });
  const answer = async (packet: Uint8Array) => {
    socket.write(packet);
    return (await within("an answer", once(socket, "data")))[0][0];
  };
  try {
    assert.equal(await answer(encodeConnect({ keepAlive: 3 })), 0x20);
    assert.equal(
      await answer(encodePublish({ topic: "t", payload: "x".repeat(14_000), qos: 1 })),
      0x40,
    );
  } finally {
    socket.destroy();
    tcp.destroy();
  }
});
