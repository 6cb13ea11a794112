/** Every kind of listener under unmodified clients: MQTT.js on Node and mosquitto's. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { devices, servers, tls, write } from "../support/tls_listeners.ts";
import { freePort } from "../support/ports.ts";
import { within } from "../support/wait.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const CLIENT_MS = 120_000;

async function run(command: string, args: readonly string[]) {
  const child = new Deno.Command(command, {
    args: [...args],
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  try {
    const { code, stdout, stderr } = await within(
      `the end of ${command}`,
      child.output(),
      CLIENT_MS,
    );
    const text = new TextDecoder();
    return { code, stdout: text.decode(stdout), stderr: text.decode(stderr) };
  } catch (error) {
    child.kill("SIGKILL");
    throw error;
  }
}

Deno.test("MQTT.js over tcp, tls, mutual tls, ws, wss and a Unix socket", async () => {
  const [secure, mutual, ws, wss] = [freePort(), freePort(), freePort(), freePort()];
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      provider: "memory",
      listen: [
        "tcp:",
        `  - {name: plain, address: "127.0.0.1:${place.port}"}`,
        `  - {name: secure, address: "127.0.0.1:${secure}", ${tls(place, "rsa")}}`,
        `  - {name: mutual, address: "127.0.0.1:${mutual}", ${tls(place, "ecdsa", devices)}}`,
        "ws:",
        `  - {name: ws, address: "127.0.0.1:${ws}"}`,
        `  - {name: wss, address: "127.0.0.1:${wss}", ${tls(place, "rsa", devices)}}`,
        "unix:",
        `  path: ${place.directory}/socket`,
      ].join("\n"),
    })
  );
  const device = devices.issue({ commonName: "device-1" });
  const files = write(
    broker.place,
    "clients.json",
    JSON.stringify({
      trust: write(broker.place, "trust.crt", servers.cert),
      cert: write(broker.place, "device.crt", device.cert),
      key: write(broker.place, "device.key", device.key),
      listeners: [
        { name: "plain", url: `mqtt://localhost:${broker.port}` },
        { name: "secure", url: `mqtts://localhost:${secure}` },
        { name: "mutual", url: `mqtts://localhost:${mutual}` },
        { name: "ws", url: `ws://localhost:${ws}/mqtt` },
        { name: "wss", url: `wss://localhost:${wss}/` },
        { name: "unix", path: `${broker.directory}/socket` },
      ],
    }),
  );
  const { code, stdout, stderr } = await run("node", [
    `${ROOT}tests/interop/mqttjs_listeners.mjs`,
    `${ROOT}.interop`,
    files,
  ]);
  const names = ["plain", "secure", "mutual", "ws", "wss", "unix"];
  assert.equal(stdout, names.map((name) => `ok ${name}\n`).join(""), stderr);
  assert.equal(code, 0, stderr);
  for (const name of names) {
    await broker.line(new RegExp(`client=mqttjs-${name} listener=${name} `));
  }
});

Deno.test("mosquitto_pub and mosquitto_sub over mutual TLS, and without a certificate not at all", async () => {
  const mutual = freePort();
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      channels: "log:\n  type: append",
      listen: [
        "tcp:",
        `  - {name: plain, address: "127.0.0.1:${place.port}"}`,
        `  - {name: mutual, address: "127.0.0.1:${mutual}", ${tls(place, "ecdsa", devices)}}`,
      ].join("\n"),
    })
  );
  const device = devices.issue({ commonName: "device-1" });
  const trust = ["--cafile", write(broker.place, "trust.crt", servers.cert)];
  const own = [
    ...["--cert", write(broker.place, "device.crt", device.cert)],
    ...["--key", write(broker.place, "device.key", device.key)],
  ];
  const to = ["-h", "localhost", "-p", String(mutual)];
  const publish = ["-q", "1", "-t", "log/a", "-m", "hello"];
  const published = await run("mosquitto_pub", [...to, ...trust, ...own, ...publish]);
  assert.equal(published.code, 0, published.stderr);
  const read = ["-t", "log/#", "-C", "1", "-W", "20"];
  const received = await run("mosquitto_sub", [...to, ...trust, ...own, ...read]);
  assert.equal(received.stdout, "hello\n", received.stderr);
  const without = await run("mosquitto_pub", [...to, ...trust, ...publish]);
  assert.notEqual(without.code, 0);
});
