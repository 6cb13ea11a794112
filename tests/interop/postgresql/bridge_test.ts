/** Bridges from and to a broker that stores in PostgreSQL. */
import { converge, PROVIDER_STEPS } from "../../bridge/convergence_scenario.ts";
import type { Disk } from "../../bridge/disks.ts";
import { parkSkipAndRetry } from "../../bridge/parking_scenario.ts";
import { storeOnce } from "../../bridge/receipts_scenario.ts";
import { refillRows } from "../../bridge/refill_scenario.ts";
import type { BridgeSite } from "../../bridge/sites.ts";
import { seeded } from "../../support/random.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

/** Returns a schema of the server, whose backup is a file of `pg_dump`. */
function schemaDisk(): Disk {
  const schema = server.schema();
  const run = (program: string, ...args: string[]) =>
    server.run(program, "-h127.0.0.1", `-p${server.port}`, "-Upostgres", ...args, "postgres");
  let hasBackup = false;
  const startWith = async ({ broker }: BridgeSite, backup: boolean) => {
    await broker.kill();
    await server.sql("public", `DROP SCHEMA ${schema} CASCADE`);
    if (backup) await run("psql", "-vON_ERROR_STOP=1", "-fbackup.sql");
    await broker.startAgain();
  };
  return {
    options: { url: server.url, providerKeys: `schema: ${schema}` },
    survivesKills: true,
    async backUp({ broker }) {
      await broker.kill();
      await run("pg_dump", `-n${schema}`, "-fbackup.sql");
      hasBackup = true;
      await broker.startAgain();
    },
    restore: (site) => startWith(site, hasBackup),
    wipe: (site) => startWith(site, false),
  };
}

Deno.test("D18.11 topics are parked, skipped and retried on PostgreSQL", () =>
  parkSkipAndRetry({ url: server.url }));

for (const way of ["pushed", "pulled"] as const) {
  Deno.test(`a ${way} record is stored once in PostgreSQL across a kill`, () =>
    storeOnce(way, { url: server.url, providerKeys: `schema: ${server.schema()}` }));
}

Deno.test("D18.20 both sides converge if the centre stores in PostgreSQL", () =>
  converge(seeded("convergence on PostgreSQL"), PROVIDER_STEPS, schemaDisk()));

Deno.test("a centre fills again from a dump, with both sides on PostgreSQL", () =>
  refillRows(schemaDisk(), schemaDisk().options));
