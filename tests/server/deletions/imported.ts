import assert from "node:assert/strict";
import { outcomeOf } from "../../support/in_process.ts";
import { DAY, InProcessServer } from "../../support/server.ts";

/** Imports ninety days into new tables that keep thirty, and starts the broker. */
export async function withOldImports(tables: string[], hasRun: boolean) {
  const server = new InProcessServer({ alerts: "broker: true" });
  // Times before the start of the test's clock would count as those of an unset clock.
  server.time.passAtOnce(100 * DAY);
  if (hasRun) await server.start().then(() => server.stop());
  const routes = tables.map((table) =>
    `{filter: ${table}/+, table: ${table}, columns: {temp: REAL}, retention_period: 30d}`
  );
  server.configure({ ingest: `routes: [${routes}]` });
  const file = `${server.place.directory}/old.csv`;
  for (const table of tables) {
    const rows = [90, 60, 1].map((days) =>
      `${new Date(server.now - days * DAY).toISOString()},${table}/hall,21\n`
    );
    Deno.writeTextFileSync(file, `time,topic,temp\n${rows.join("")}`);
    const words = ["--import", file, "--table", table, "--config", server.file];
    const { code, stderr } = await outcomeOf(words);
    assert.equal(code, 0, stderr);
  }
  await server.start();
  return server;
}
