/** Virtual hosts and policies on PostgreSQL, and through both migrations. */
import assert from "node:assert/strict";
import { AmqpClient } from "../../amqp/support/client.ts";
import { persistent } from "../../amqp/support/shortcuts.ts";
import { freePort } from "../../support/ports.ts";
import { BrokerProcess, configurationText, runToEnd } from "../../support/broker_process.ts";
import { serverOfFile } from "./support/server.ts";
import { findingsIn } from "./support/subject.ts";

const server = await serverOfFile();

const DEFINITIONS = {
  vhosts: [{ name: "shop" }],
  policies: [{ vhost: "shop", name: "short", pattern: "q", definition: { "max-length": 2 } }],
  queues: [{ vhost: "shop", name: "q" }, { name: "q" }],
  bindings: [{ vhost: "shop", source: "amq.fanout", destination: "q" }],
};

Deno.test("a virtual host keeps its policy and messages, through SQLite and back", async () => {
  const [first, second, port] = [server.schema(), server.schema(), freePort()];
  const start = async (schema: string, definitions: object) => {
    const broker = await BrokerProcess.start((place) => {
      const file = `${place.directory}/definitions.json`;
      Deno.writeTextFileSync(file, JSON.stringify(definitions));
      return configurationText(place, {
        provider: "postgresql",
        url: server.url,
        providerKeys: `schema: ${schema}\nmax_bytes: 1GiB`,
        broker: `amqp: {definitions_file: ${file}, listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
      });
    });
    await broker.line(/listening for AMQP/);
    return broker;
  };
  const publish = async (vhost: string, ...bodies: string[]) => {
    using client = await AmqpClient.connected(port, { vhost });
    await client.send(...bodies.map((body) => persistent("q", body)));
    await client.declare("q", { passive: true });
  };
  await using before = await start(first, DEFINITIONS);
  await publish("shop", "1", "2");
  await publish("/", "default");
  assert.equal((await before.stop()).code, 0);

  const file = `${before.directory}/moved.db`;
  for (
    const args of [
      ["--postgresql-to-sqlite", server.url, file, "--schema", first],
      ["--check-storage", file],
      ["--sqlite-to-postgresql", file, server.url, "--schema", second],
    ]
  ) {
    const { code, stdout, stderr } = await runToEnd(args);
    assert.equal(code, 0, stdout + stderr);
  }
  await using _after = await start(second, {});
  await publish("shop", "3");
  for (const [vhost, bodies] of [["shop", ["2", "3"]], ["/", ["default"]]] as const) {
    using client = await AmqpClient.connected(port, { vhost });
    assert.deepEqual(await client.drain("q"), bodies);
  }
  assert.deepEqual(await findingsIn(server, second), []);
});
