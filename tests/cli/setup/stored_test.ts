import assert from "node:assert/strict";
import { holdsData } from "../../../src/cli/setup/stored.ts";
import { freePort } from "../../support/ports.ts";
import { phoneBridge } from "../../../src/cli/setup/site_template.ts";
import { InProcessServer } from "../../support/server.ts";

Deno.test("a bridge to a phone is no data, but a run-time user and a link to a missing disk are", async () => {
  await using server = await InProcessServer.start({
    broker: "auth: {users: {}}",
    more: `bridges:\n${phoneBridge(`http://127.0.0.1:${freePort()}/`)}\n`,
  });
  const folder = Deno.makeTempDirSync({ dir: server.place.directory });
  const database = `${folder}/saguin.db`;
  const leavesData = async () => {
    await server.stop();
    Deno.copyFileSync(server.place.database, database);
    return await holdsData(folder);
  };
  assert.equal(await leavesData(), false);
  assert.equal(server.sql("SELECT reader FROM positions").length, 1);

  await server.start();
  const anna = { name: "anna", password: "long and secret" };
  assert.equal(await server.status("POST", "/v1/users/add", anna), 201);
  assert.equal(await leavesData(), true);

  Deno.removeSync(database);
  Deno.symlinkSync("missing/saguin.db", database);
  assert.equal(await holdsData(folder), true);
});
