/** Clients cannot tell a migration into PostgreSQL, or out of it, from a restart. */
import assert from "node:assert/strict";
import { configuration, sameAsRestart, type Storage } from "../../crash/moves.ts";
import { BrokerProcess, runToEnd, temporaryPlace } from "../../support/broker_process.ts";
import { openDatabase } from "../../support/database.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { PASSWORD, serverOfFile, versions } from "./support/server.ts";

const server = await serverOfFile(versions(CAMPAIGN).at(-1));
const url = server.url.replace(`:${PASSWORD}`, "");
const passwordFile = `${server.folder}/password`;
Deno.writeTextFileSync(passwordFile, PASSWORD, { mode: 0o600 });

function inSchema(schema: string): Storage {
  return { url, providerKeys: `schema: ${schema}\npassword_file: ${passwordFile}` };
}

async function migrate(schema: string, ...args: string[]): Promise<void> {
  const ended = await runToEnd([...args, "--schema", schema, "--password-file", passwordFile]);
  assert.equal(ended.code, 0, ended.stdout + ended.stderr);
}

for (const end of ["stop", "kill"] as const) {
  Deno.test(`clients see a migration into PostgreSQL after a ${end}, and back, as a restart`, async () => {
    await using broker = await BrokerProcess.start(
      configuration({ providerKeys: "page_size: 512" }),
    );
    await sameAsRestart(broker, end, async () => {
      const [schema, database] = [server.schema(), `${broker.directory}/back.db`];
      await migrate(schema, "--sqlite-to-postgresql", broker.database, url);
      await migrate(schema, "--postgresql-to-sqlite", url, database);
      const file = openDatabase(database);
      assert.equal(file.prepare("PRAGMA page_size").get()!.page_size, 512);
      file.close();
      return [inSchema(schema), { database }];
    });
  });
}

Deno.test("clients see a migration out of PostgreSQL, and back, as a restart", async () => {
  const [first, second] = [server.schema(), server.schema()];
  const place = temporaryPlace();
  await using broker = await BrokerProcess.start(configuration(inSchema(first)), place);
  await sameAsRestart(broker, "stop", async () => {
    await migrate(first, "--postgresql-to-sqlite", url, place.database);
    await migrate(second, "--sqlite-to-postgresql", place.database, url);
    return [{}, inSchema(second)];
  });
});
