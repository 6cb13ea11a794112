import assert from "node:assert/strict";
import { ScriptedPeer } from "../../bridge/peers.ts";
import { rule, to } from "../../bridge/sites.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { until } from "../../support/wait.ts";
import { PostgresServer } from "./support/server.ts";

Deno.test("D18.120 a restored dump is a copy, and a promoted replica is none", async () => {
  await using server = await PostgresServer.start();
  using peer = new ScriptedPeer();
  await until("the peer", () => peer.isListening);
  const bridges = `bridges: ${JSON.stringify({ up: to(peer, [rule("in", "labels/#")]) })}`;
  const saysCopy = async (url: string) => {
    peer.packets.length = 0;
    await using broker = await BrokerProcess.start((place) =>
      configurationText(place, { url }) + bridges
    );
    const [{ properties }] = await peer.got("connect", 1);
    await broker.stop();
    return "bridge-copy" in properties.userProperties;
  };
  assert.equal(await saysCopy(server.url), false);

  const dump = `${server.folder}/saguin.dump`;
  await server.run("pg_dump", "--format=custom", "--schema=saguin", `--file=${dump}`, server.url);
  await server.sql("public", "CREATE DATABASE restored OWNER saguin");
  const restored = server.url.replace(/\/\w+(\?|$)/, "/restored$1");
  await server.run("pg_restore", "--no-owner", `--dbname=${restored}`, dump);
  assert.equal(await saysCopy(restored), true);
  assert.equal(await saysCopy(restored), true, "the mark outlasts a restart");

  await using replica = await server.replica();
  await replica.sql("public", "SELECT pg_promote()");
  assert.equal(await saysCopy(replica.url), false);
});
