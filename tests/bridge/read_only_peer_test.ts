/** How a gateway learns that its centre's disk takes no writes. */
import assert from "node:assert/strict";
import { SpareSearch } from "../../src/bridge/spare_search.ts";
import { storageRefusal } from "../../src/broker/publishing/publish.ts";
import { storageLabel } from "../../src/mqtt/peers/storage_label.ts";
import { errorOf } from "../../src/storage/database/writes/outcomes.ts";
import { failureOf } from "../../src/storage/sqlite/workers/connection/connection.ts";
import { House } from "../support/house.ts";
import { GREETING } from "./greeting.ts";

const READING = { topic: "log/a", payload: "1", qos: 1, packetId: 1 };

/** Returns true if a gateway looks for a spare when it gets these properties for three seconds. */
function looksForSpare(properties: object): boolean {
  let [now, looks] = [0, false];
  const addresses = { leavesReadOnly: () => looks = true, others: [] };
  const search = new SpareSearch({ addresses, context: { clock: { monotonic: () => now } } });
  for (now of [0, 3_000]) search.answered("log/a", { code: 0x83, properties });
  return looks;
}

Deno.test("a gateway leaves for an error of its centre's disk, however SQLite words it", () => {
  const codes = { write: 778, fstat: 1802, readonly: 8, busy: 5, constraint: 19, damage: 11 };
  const left = Object.entries(codes).filter(([, errcode]) => {
    const error = Object.assign(new Error("other words"), { errcode });
    const refusal = storageRefusal(errorOf(failureOf(error, "centre.db")));
    return looksForSpare({ reasonString: refusal.reason, userProperties: storageLabel(refusal) });
  });
  assert.deepEqual(left.map(([name]) => name), ["write", "fstat", "readonly"]);
});

Deno.test("only the bridge of a saguin is told why a write has failed", async () => {
  await using house = await House.open({ channels: "log: {type: append}" });
  const greeting = { userProperties: GREETING };
  using bridge = await house.client({ clientId: "bridge", properties: greeting });
  using meter = await house.client({ clientId: "meter" });
  house.faults.refuse("submit");
  const told = [];
  for (const client of [bridge, meter]) {
    await client.publish(READING);
    told.push((await client.expectPuback(1, 0x83)).properties.userProperties ?? []);
  }
  assert.deepEqual(told, [[["saguin-storage", "failed"]], []]);
});
