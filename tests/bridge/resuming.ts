/** Readings that pass from a gateway to a centre, for the tests of lost positions. */
import assert from "node:assert/strict";
import { openDatabase } from "../support/database.ts";
import { WireClient } from "../support/wire.ts";
import { type BridgeSite, numbered } from "./sites.ts";

export function sql({ broker }: BridgeSite, query: string) {
  using database = openDatabase(broker.database, { timeout: 10_000 });
  return database.prepare(query).all().map((row) => Object.values(row));
}

export const payloadsAt = (site: BridgeSite) =>
  sql(site, "SELECT CAST(payload AS TEXT) FROM records WHERE channel = 'log' AND topic <> '$'")
    .flat().sort();

/** Publishes the readings with a window, and adds them to the ledger. */
export async function send(gateway: BridgeSite, ledger: string[], name: string, count: number) {
  using client = await WireClient.connected(gateway.port, { clientId: "device" });
  const payloads = numbered(count, (n) => `${name} ${ledger.length} ${n}`);
  for (let at = 0; at < count; at += 200) {
    const some = payloads.slice(at, at + 200);
    for (const [n, payload] of some.entries()) {
      await client.publish({ topic: `log/${n % 5}`, payload, qos: 1, packetId: n + 1 });
    }
    for (const _ of some) assert.ok(!((await client.expect("puback")).reasonCode >= 0x80));
  }
  ledger.push(...payloads);
}

/** Makes a centre forget all ids, as other gateways' records would. */
export async function forgetIds(centre: BridgeSite) {
  await centre.broker.kill();
  sql(centre, "UPDATE records SET message_id = upper(message_id)");
  // The fingerprints would hide a record that is sent again needlessly.
  sql(centre, "DELETE FROM latest_values WHERE topic GLOB 'fingerprints/*'");
  await centre.broker.startAgain();
}
