/** Brokers with `on_damage: salvage`, and their databases. */
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  type Place,
} from "../support/broker_process.ts";
import { left, published } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { WireClient } from "../support/wire.ts";

export const COUNT = 100;

export const salvaging = (options: BrokerOptions = {}) => (place: Place) =>
  configurationText(place, {
    channels: "events: {type: append}\njobs: {type: queue}",
    providerKeys: "on_damage: salvage",
    ...options,
  });

/** Publishes `COUNT` messages on `<prefix>/<n>`, and waits for each acknowledgement. */
export async function fill(broker: BrokerProcess, prefix: string, first = 1): Promise<void> {
  const client = await WireClient.connected(broker.port);
  for (let n = first; n < first + COUNT; n++) {
    await published(client, `${prefix}/${n}`, "x".repeat(200));
  }
  await left(client);
}

export function topicsIn(path: string, table: string, prefix: string): string[] {
  using database = openDatabase(path, { readOnly: true });
  return database.prepare(`SELECT topic FROM ${table} WHERE topic GLOB ? ORDER BY offset`)
    .all(`${prefix}/*`).map(({ topic }) => topic as string);
}

export function foldersIn(directory: string): string[] {
  return [...Deno.readDirSync(directory)].filter(({ isDirectory }) => isDirectory)
    .map(({ name }) => name).sort();
}
