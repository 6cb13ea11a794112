import assert from "node:assert/strict";
import { findServer } from "../../../src/storage/postgresql/client/connection.ts";
import { Cable } from "./support/cable.ts";
import { serverOfFile, targetOf, urlOf } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("a login succeeds over a slow link, unless the URL limits it", async () => {
  using cable = new Cable(server);
  // The four round trips of a login exceed the time in which a dead server is given up.
  cable.delayMs = 1_000;
  const [connection] = await Promise.all([
    findServer(targetOf(urlOf(cable))),
    assert.rejects(findServer(targetOf(`${urlOf(cable)}?connect_timeout=3`)), /CONNECT_TIMEOUT/),
  ]);
  assert.equal(connection.server.port, cable.port);
  await connection.close();
});
