/** What a start and `--check-config` make of a damaged database under each value of `on_damage`. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { zeroPage } from "../support/database.ts";
import { command } from "../support/same_thread.ts";
import { InProcessServer } from "../support/server.ts";

async function stopped(): Promise<InProcessServer> {
  const server = await InProcessServer.start({ channels: "log: {type: append}" });
  await server.publish(["log/a", "1"], ["log/a", "2"]);
  await server.stop();
  return server;
}

const check = ({ file }: InProcessServer) => command("--check-config", file, "--strict");

Deno.test("by default a damaged file stops the start, and with salvage it is replaced and kept", async () => {
  await using server = await stopped();
  const path = server.place.database;
  zeroPage(path, "channels");
  await assert.rejects(server.start(), /--salvage/);
  assert.equal((await check(server)).code, 1);
  assert.ok(!existsSync(`${path}.damaged-1`));

  server.configure({ providerKeys: "on_damage: salvage" });
  assert.match((await check(server)).stderr, /is damaged, and a start will try to salvage it/);
  await server.start();
  await server.publish(["log/a", "3"]);
  assert.deepEqual(server.payloads("log"), ["1", "2", "3"]);
  assert.match(
    `${await server.problems("salvage")}`,
    /is salvaged: .* The old file is in broker.db.damaged-1$/,
  );
  assert.match(Deno.readTextFileSync(`${path}.damaged-1/lost.txt`), /counters are lost/);
});

Deno.test("S342 a file of which nothing can be read is set aside only by salvage_or_reset, and never with users", async () => {
  await using server = await stopped();
  const path = server.place.database;
  const damaged = Deno.readFileSync(path).fill(7, 0, 100);
  Deno.writeFileSync(path, damaged);
  const resets = "on_damage: salvage_or_reset";
  for (const [providerKeys, broker] of [["on_damage: salvage"], [resets, "auth: {users: {}}"]]) {
    server.configure({ providerKeys, broker });
    assert.equal((await check(server)).code, 1);
    await assert.rejects(server.start(), /is not a SQLite database/);
  }

  server.configure({ providerKeys: resets, broker: undefined });
  await server.start();
  assert.deepEqual(server.payloads("log"), []);
  assert.match(
    `${await server.problems("salvage")}`,
    /all its data is lost and it has begun empty/,
  );
  assert.deepEqual(Deno.readFileSync(`${path}.damaged-1/broker.db`), damaged);
});
