import { OperatedPlant } from "../../operations/plant.ts";
import { assertImpossibleCountersRefuse } from "../../storage/impossible_counters.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("a write that leaves the floor above the next offset is refused alone, and reported", async () => {
  await using plant = await OperatedPlant.open({ url: server.url });
  await assertImpossibleCountersRefuse(plant, (sql) => server.sql("saguin", sql));
});
