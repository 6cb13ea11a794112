import type { Configuration } from "./configuration.ts";

/** The providers that hold no data of this configuration are not opened. */
export function providersInUse(configuration: Configuration): Set<string> {
  return new Set([
    ...configuration.channels.map(({ storage }) => storage),
    configuration.session.storage,
    configuration.retained.storage,
    ...configuration.amqp === undefined ? [] : [configuration.amqp.storage],
    ...configuration.ingest === undefined ? [] : [configuration.ingest.storage],
    ...configuration.storageForTables === undefined ? [] : [configuration.storageForTables],
    ...configuration.auth?.users === undefined ? [] : [configuration.auth.users.storage],
  ]);
}
