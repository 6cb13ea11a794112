import { exportsEachOnce } from "../../cli/channels/periods.ts";
import { readsOnlyItsRange, roundTrips, survivesKills } from "../../cli/channels/provider_cases.ts";
import type { ProviderChoice } from "../../cli/channels/site.ts";
import { until } from "../../support/wait.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();
const url = server.url as ProviderChoice;

async function rowsRead(work: () => Promise<unknown>): Promise<number> {
  const ask = async (sql: string) => Number((await server.sql("saguin", sql))[0][0]);
  const soFar = async () => {
    // A connection has reported its figures when it has ended.
    const others = "SELECT count(*) FROM pg_stat_activity " +
      "WHERE application_name = 'saguin' AND pid <> pg_backend_pid()";
    await until("the end of the command's connection", async () => await ask(others) === 0);
    return ask(
      "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'records'",
    );
  };
  const before = await soFar();
  await work();
  return await soFar() - before;
}

Deno.test("S400 an export that is imported and exported again is the same, on PostgreSQL", () =>
  roundTrips(url));

Deno.test("S402 a day or a topic is exported from a year, on PostgreSQL", () =>
  readsOnlyItsRange(url, rowsRead));

Deno.test("S401 an import that is killed and repeated stores each line once, on PostgreSQL", () =>
  survivesKills(url));

Deno.test("S422 exports of consecutive periods have each record and dead letter once, on PostgreSQL", () =>
  exportsEachOnce(url));
