import assert from "node:assert/strict";
import { InProcessServer, type ServerOptions } from "../support/server.ts";

const RELEASED =
  "reloaded; addresses, channels, routes, limits and storage change with a restart only";

const bridge = (port: number) =>
  `bridges: {up: {peer: "tcp://127.0.0.1:${port}", client_id: c, topics: [{direction: both, filter: a}]}}`;

Deno.test("a reload does not say that a channel, a route or an address that it has applied needs a restart", async () => {
  await using peer = await InProcessServer.start();
  await using otherPeer = await InProcessServer.start();
  await using server = await InProcessServer.start({ more: bridge(peer.port) });
  const saidAt = async (change: ServerOptions) => {
    const from = server.log.lines.length;
    // A bridge that is replaced waits for its last answers in steps of the clock.
    const creeping = setInterval(() => server.time.passAtOnce(10), 5);
    assert.ok(await server.reload(change).finally(() => clearInterval(creeping)));
    return server.log.lines.slice(from).map(({ msg }) => msg).filter((msg) => /restart/.test(msg));
  };
  const changes = [
    { channels: "log: {type: append}" },
    { channels: "log: {type: append, retention_period: 1d}" },
    { ingest: "routes: [{filter: a/#, table: t}]" },
    { more: bridge(otherPeer.port) },
  ];
  for (const change of changes) {
    const [line, ...others] = await saidAt(change);
    assert.deepEqual(others, []);
    assert.match(line, /^reloaded; /);
    assert.doesNotMatch(line, /[;,] (addresses|channels|routes)\b/);
  }
  assert.deepEqual(await saidAt({ logLevel: "debug" }), [RELEASED]);
});
