import assert from "node:assert/strict";
import { descriptorRemedy } from "../../src/server/descriptors.ts";
import { BrokerProcess, configurationText, executable } from "../support/broker_process.ts";
import { buildKind, passingLimits } from "../support/build_kind.ts";
import { published } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";

/** Returns the command that starts the executable after a shell has run `script`. */
function after(script: string): string[] {
  return ["sh", "-c", `${script} exec "$@"`, "sh", ...passingLimits(), executable()];
}

for (const [connections, warned] of [[1_000, true], [100, false]]) {
  Deno.test(`512 descriptors for ${connections} connections: ${warned ? "a" : "no"} warning`, async () => {
    await using broker = await BrokerProcess.start(
      (place) => configurationText(place, { limits: `max_connections: ${connections}` }),
      undefined,
      () => after("ulimit -n 512; SAGUIN_OPEN_FILES=99999"),
    );
    assert.equal((await broker.stop()).code, 0);
    const warning = /WARN.*too few file descriptors.* room_for=[23]\d\d/;
    assert.equal(broker.lines.some((line) => warning.test(line)), warned);
    if (warned) await broker.line(/too few file descriptors.* hint=.*LimitNOFILE=1160/);
  });
}

Deno.test("an executable that is started alone finds its limit, and names the remedy for its kind", async () => {
  await using broker = await BrokerProcess.start(
    (place) => configurationText(place, { limits: "max_connections: 1000" }),
    undefined,
    () => ["sh", "-c", 'ulimit -n 512; unset SAGUIN_OPEN_FILES; exec "$@"', "sh", executable()],
  );
  const warning = await broker.line(/WARN.*too few file descriptors.* room_for=[23]\d\d/);
  assert.match(warning, buildKind() === "compiled" ? /ulimit -Sn 1160/ : /Raise the hard limit/);
});

Deno.test("a start tries no files if the launcher's limit is high enough", async () => {
  await using broker = await BrokerProcess.start(
    (place) => configurationText(place, { limits: "max_connections: 3000" }),
    undefined,
    () => after("ulimit -n 4096;"),
  );
  using client = await WireClient.connected(broker.port);
  for (let i = 0; i < 200; i++) await published(client, "hall", "20.5");
  // The kernel never shrinks the table of a process's descriptors.
  const [, size] = /^FDSize:\s*(\d+)/m.exec(Deno.readTextFileSync(`/proc/${broker.pid}/status`));
  assert.ok(Number(size) <= 256, `the table has room for ${size} descriptors`);
});

Deno.test("only a compiled file asks for a higher soft limit", () => {
  assert.match(descriptorRemedy("compiled", 1160), /ulimit -Sn 1160/);
  assert.match(descriptorRemedy("portable", 1160), /^Raise the hard limit/);
});

Deno.test("a broker that needs a thread while connections hold every descriptor goes on serving", async () => {
  await using broker = await BrokerProcess.start(
    (place) =>
      configurationText(place, {
        limits: "connect_timeout: 60s\nmax_connect_rate: none",
        channels: "maps: {type: append}",
      }),
    undefined,
    () => ["sh", "-c", 'ulimit -n 200; exec "$@"', "sh", executable()],
  );
  await broker.line(/too few file descriptors/);
  using client = await WireClient.connected(broker.port);
  using sockets = new DisposableStack();
  for (let i = 0; i < 200; i++) sockets.use(await Deno.connect({ port: broker.port }));
  await broker.line(/cannot accept a connection/);

  // The records fill the write-ahead log until a checkpoint needs its thread.
  const payload = "x".repeat(1_000_000);
  const refused = () => broker.lines.some((line) => /too few file descriptors are free/.test(line));
  for (let sent = 0; !refused(); sent++) {
    assert.ok(sent < 100, "the broker has not tried to start a thread");
    await published(client, "maps/a", payload);
  }
  await published(client, "hall", "20.5");
  sockets.dispose();
  assert.equal((await broker.stop()).code, 0);
});
