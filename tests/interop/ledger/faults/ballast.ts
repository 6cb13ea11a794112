/** Fills a store with records that nobody reads. */
import assert from "node:assert/strict";
import { WireClient } from "../../../support/wire.ts";
import { PASSWORD, TRUSTED_USER } from "../clients/client.ts";
import { type Run, STANDSTILL_MS } from "../run.ts";

const SIZES = [48_000, 3_000, 200];
/** It is more than the file system holds. */
const MOST_BYTES = 128 * 1024 * 1024;

export function configureBallast(run: Run): void {
  run.set("channels.ballast", { type: "append" });
}

/** A client with a session that ends with its connection. */
export function visitor(run: Run, clientId: string): Promise<WireClient> {
  const options = { clientId, userName: TRUSTED_USER, password: PASSWORD };
  return WireClient.connected(run.place.port, options);
}

/** Publishes ever smaller records, each size until one is refused. */
export async function fillWithBallast(run: Run): Promise<void> {
  using client = await visitor(run, "ballast");
  let bytes = 0;
  for (const size of SIZES) {
    // PostgreSQL would compress a payload that has a pattern.
    const payload = crypto.getRandomValues(new Uint8Array(size));
    do {
      assert.ok((bytes += size) < MOST_BYTES, "the store never refuses a record");
      await client.publish({ topic: "ballast/x", payload, qos: 1 });
    } while ((await client.expect("puback", STANDSTILL_MS)).reasonCode < 0x80);
  }
  run.ledger.step("the store refuses records");
}
