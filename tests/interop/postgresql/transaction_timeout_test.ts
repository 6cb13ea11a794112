import assert from "node:assert/strict";
import { CAMPAIGN } from "../../support/campaign.ts";
import { serverOfFile, versions } from "./support/server.ts";

const server = await serverOfFile(versions(CAMPAIGN).at(-1));
const SETTING = "FROM pg_settings WHERE name = 'transaction_timeout'";

/** The setting came with version 17. */
const ignore = (await server.sql("public", `SELECT name ${SETTING}`)).length === 0;

Deno.test("M40 a role's transaction_timeout does not end long work", { ignore }, async () => {
  await server.sql("public", "ALTER ROLE postgres SET transaction_timeout = '1s'");
  const [row] = await server.sql("public", `SELECT reset_val, setting, pg_sleep(1.2) ${SETTING}`);
  assert.deepEqual(Object.values(row).slice(0, 2), ["1000", "0"]);
});
