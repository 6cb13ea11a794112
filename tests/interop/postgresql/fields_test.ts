/** The part of `tests/storage/fields/fields_test.ts` that needs a server. */
import { postgresqlToSqlite } from "../../../src/storage/migrate/postgresql_to_sqlite.ts";
import { sqliteToPostgresql } from "../../../src/storage/migrate/sqlite_to_postgresql.ts";
import { assertHasColumns } from "../../storage/fields/samples.ts";
import {
  assertErases,
  assertExports,
  assertFileFilled,
  assertFilled,
  fill,
  TABLES,
} from "../../storage/fields/stores.ts";
import { STAMP } from "../../storage/migrate/support.ts";
import { inTempDir } from "../../storage/sqlite/support/provider.ts";
import { serverOfFile, targetOf } from "./support/server.ts";
import { openProvider } from "./support/subject.ts";

const server = await serverOfFile();

const COLUMNS = "SELECT attname FROM pg_attribute WHERE attrelid = to_regclass($1)";

Deno.test("PostgreSQL and its migrations keep every field", () =>
  inTempDir(async (path) => {
    const [first, second] = [server.schema(), server.schema()];
    {
      await using opened = await openProvider(server, { schema: first });
      for (const table of TABLES) {
        const columns = (await opened.sql(COLUMNS, table)).flat();
        assertHasColumns("postgresql/schema/schema_steps.ts", table, columns);
      }
      await fill(opened.provider);
      await assertErases("PostgreSQL", opened.provider);
      await assertFilled("PostgreSQL", opened.provider);
    }
    await assertExports("PostgreSQL", targetOf(server.url, first));

    const report = { note() {}, progress() {}, copied() {} };
    await postgresqlToSqlite(path, targetOf(server.url, first), STAMP, report);
    await assertFileFilled("a migration from PostgreSQL", path);
    await sqliteToPostgresql(path, targetOf(server.url, second), STAMP, report);
    await using moved = await openProvider(server, { schema: second });
    await assertFilled("a migration to PostgreSQL", moved.provider);
  }));
