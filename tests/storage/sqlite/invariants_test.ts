import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { StoredChannel } from "../../../src/storage/sqlite/workers/writes/stored_channels.ts";
import { OperatedPlant } from "../../operations/plant.ts";
import { assertImpossibleCountersRefuse } from "../impossible_counters.ts";

Deno.test("a write that leaves the floor above the next offset is refused alone, and reported", async () => {
  await using plant = await OperatedPlant.open();
  await assertImpossibleCountersRefuse(plant, (sql) => {
    using database = new DatabaseSync(plant.broker.database);
    return database.prepare(sql).all();
  });
});

Deno.test("a commit may empty a channel, but no offset may fall and no count be negative", () => {
  const commit = (change) =>
    Object.assign(new StoredChannel(0, "c", "append", { floor: 5, next: 9, bytes: 0 }), change)
      .assertInvariants();
  commit({ floor: 9 });
  for (const change of [{ floor: 10 }, { floor: 4 }, { next: 8 }, { next: NaN }, { depth: -1 }]) {
    assert.throws(() => commit(change), /impossible counters/);
  }
});
