/** The column types and storage settings that the definitions of PostgreSQL tables share. */

/**
 * The "C" collation compares bytes. Queries for ranges of topics rely on that order, and an
 * operating system upgrade cannot change it.
 */
export const KEY = 'text COLLATE "C" NOT NULL';

/**
 * Vacuum settings for tables that are used like a queue: new rows are appended and the oldest are
 * deleted.
 *
 * - Vacuum starts when 2% of the rows are dead, instead of the default 20%.
 * - Vacuum does not truncate the table. Truncating blocks all publishes, and the space is soon
 *   needed again.
 */
export const FLOWING = `autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000,
  autovacuum_vacuum_cost_limit = 2000, vacuum_truncate = false, toast.vacuum_truncate = false`;

/**
 * Settings for tables whose rows are often updated. Each page keeps 30% free, so that a row's new
 * version fits on the same page. Such an update needs no vacuum, because no indexed column changes.
 */
export const REWRITTEN = `fillfactor = 70, ${FLOWING}`;

export type TableDefinition = readonly [columns: string, key: string, settings: string];
