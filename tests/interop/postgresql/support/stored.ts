/** Dumps and restores a broker's schema, for the files of fixtures/stored. */
import type { ContentsOptions } from "../../../upgrade/contents.ts";
import type { PostgresServer } from "./server.ts";

const asBrokerUser = ({ url }: PostgresServer) => `--dbname=${url}`;

export function storedIn(server: PostgresServer): ContentsOptions["postgresql"] {
  return {
    url: server.url,
    column: async (sql) => (await server.sql("saguin", sql)).map(([value]) => value),
  };
}

/** Returns plain SQL, without comments and without the commands that only a recent psql knows. */
export async function dump(server: PostgresServer, schema = "saguin"): Promise<string> {
  const sql = await server.run("pg_dump", asBrokerUser(server), `--schema=${schema}`, "--no-owner");
  return sql.replaceAll(/^(--|\\(un)?restrict ).*\n/gm, "");
}

export async function restore(server: PostgresServer, sql: Uint8Array): Promise<void> {
  Deno.writeFileSync(`${server.folder}/dump.sql`, sql);
  await server.run("psql", asBrokerUser(server), "--set=ON_ERROR_STOP=1", "--file=dump.sql");
}
