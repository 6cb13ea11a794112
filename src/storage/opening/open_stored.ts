/** Reads a provider's database without its lock, so it also works beside a running broker. */
import type { DatabaseSync } from "node:sqlite";
import type { ProviderConfiguration } from "../../config/configuration.ts";
import { RETAINED } from "../contract.ts";
import { USER_NOTES } from "../notes/rows.ts";
import { SqliteStoredData } from "../sqlite/stored_data.ts";
import type { StoredData } from "../contract/stored_data.ts";

export type DatabaseConfiguration = Exclude<ProviderConfiguration, { type: "memory" }>;

interface StoredDataOptions {
  readonly openFile?: (path: string) => DatabaseSync;
  /** True to accept a read-only replica of PostgreSQL. */
  readonly anyRole?: boolean;
}

/** A database that no broker has created yet has no tables. */
export async function openStored(
  provider: DatabaseConfiguration,
  { openFile, anyRole }: StoredDataOptions = {},
): Promise<StoredData> {
  if (provider.type === "sqlite") return new SqliteStoredData(provider, openFile);
  const { PostgresqlStoredData } = await import("../postgresql/stored_data.ts");
  return new PostgresqlStoredData(provider, anyRole);
}

/** The tables that have rows in a database to which no client has written. */
const BOOKKEEPING = /^(meta$|channels$|positions$|amqp_exchange$|saguin_|sqlite_)/;

/** Of the broker's own values, only these two kinds come from its users. */
const USERS_VALUES = `WHERE channel NOT LIKE '$%' OR channel IN ('${RETAINED}', '${USER_NOTES}')`;

/**
 * Returns true if the database has a message, a row, a session, an AMQP queue or a user.
 * @throws Error if the database cannot be read
 */
export async function holdsData(provider: DatabaseConfiguration): Promise<boolean> {
  await using data = await openStored(provider, { anyRole: true });
  for (const name of await data.tables()) {
    if (BOOKKEEPING.test(name)) continue;
    const where = name === "latest_values" ? USERS_VALUES : "";
    const rows = await data.select(
      `SELECT 1 FROM "${name.replaceAll('"', '""')}" ${where} LIMIT 1`,
    );
    if (rows.length > 0) return true;
  }
  return false;
}
