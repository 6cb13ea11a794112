import assert from "node:assert/strict";
import {
  flagsFollowTheModel,
  marksInOverfullStorage,
  runsEveryJobAfterRestart,
  Shop,
} from "../../crash/redelivered.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();
const options = () => ({ url: server.url, providerKeys: `schema: ${server.schema()}` });

Deno.test("A58 on PostgreSQL, a worker without retries runs 50 of 50 jobs after a clean restart", () =>
  runsEveryJobAfterRestart(options()));

Deno.test("A58 on PostgreSQL, no message comes a second time without the flag", () =>
  flagsFollowTheModel(options));

Deno.test("A58 a schema above its max_bytes starts with marks, and stops cleanly", () =>
  marksInOverfullStorage(options()));

Deno.test("A58 with acknowledge: committed, a crash of the server does not bring the marks back", async () => {
  await server.set("wal_writer_delay", "10s");
  await using shop = await Shop.open({ ...options(), acknowledge: "committed" });
  await shop.fill(2);
  await shop.restart();
  assert.deepEqual(await shop.flags(), [false, false]);
  await server.kill();
  await shop.broker.line(/the database of a storage provider cannot be used/);
  await shop.stop();
  await shop.broker.line(/cannot store which AMQP messages were never delivered/);
  await server.startAgain();
  await shop.broker.startAgain();
  assert.deepEqual(await shop.flags(), [true, true]);
});
