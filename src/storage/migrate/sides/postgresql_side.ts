import type { ColumnType, IngestTable, Rollup } from "../../../config/ingest/table.ts";
import { type RollupDefinition, storedValues } from "../../tables/rollup_definition.ts";
import { ENDLESS_LEASE_MS, takeLock, takeNumber } from "../../postgresql/ownership/claim.ts";
import {
  findServer,
  placeOf,
  type PostgresqlConnection,
  type Target,
} from "../../postgresql/client/connection.ts";
import { storageFailure } from "../../postgresql/client/failures.ts";
import type { MigrationReport } from "../steps/report.ts";

export interface TableReport extends Pick<MigrationReport, "note" | "progress"> {
  copied(table: string, rows: number): void;
}

/**
 * Calls `prepare` to create or check the tables, and then runs `work` with the schema locked as a
 * broker would lock it.
 */
export async function asOwner<T>(
  target: Target,
  prepare: (connection: PostgresqlConnection) => Promise<void>,
  work: (connection: PostgresqlConnection) => Promise<T>,
): Promise<T> {
  const settings = {
    statement_timeout: 0,
    idle_in_transaction_session_timeout: 0,
    synchronous_commit: "on",
    // A migration has no lease. Without these, the server would keep its lock for hours after this
    // machine has lost its power or its network.
    tcp_keepalives_idle: 10,
    tcp_keepalives_interval: 10,
    tcp_keepalives_count: 5,
  };
  let connection;
  try {
    connection = await findServer(target, { prepare: false, settings });
    await prepare(connection);
    await takeLock(connection, {
      alive(holder) {
        throw new Error(`is held by a broker (${holder}); stop its standbys and then that one`);
      },
    });
    await takeNumber(connection, "a migration", ENDLESS_LEASE_MS);
    return await work(connection);
  } catch (error) {
    throw storageFailure(error, placeOf(target));
  } finally {
    await connection?.end();
  }
}

/** Converts a rollup's stored JSON definition back into its source table and the rollup. */
export function storedRollup(
  name: string,
  definition: string,
  typeOf: (column: string) => ColumnType,
): [IngestTable, Rollup] {
  const stored: RollupDefinition = JSON.parse(definition);
  const { of, every, time_zone: timeZone, time, by } = stored;
  const values = storedValues(stored);
  const rollup: Rollup = { name, every, timeZone, time, by, values, retentionPeriodMs: undefined };
  return [{
    name: of,
    columns: new Map(rollup.by.map((column) => [column, typeOf(column)])),
    index: [],
  }, rollup];
}
