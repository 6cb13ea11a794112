import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { WITH_COLUMNS } from "../storage/sqlite/support/ingest.ts";
import { assertRemovesInPieces } from "./removal_in_pieces.ts";

Deno.test("a deletion holds one piece of ids, misses no row, and spares those that come meanwhile", async () => {
  await using house = await openProvider({ ingest: [WITH_COLUMNS] });
  await assertRemovesInPieces(house.provider);
});
