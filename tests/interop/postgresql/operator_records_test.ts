import { logSteps } from "../../operations/log_steps.ts";
import { OperatedPlant } from "../../operations/plant.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("records and moves on PostgreSQL", async (t) => {
  await using plant = await OperatedPlant.open({ url: server.url });
  await logSteps(t, plant, async () => {
    await plant.broker.kill();
    await plant.broker.startAgain();
  });
});
