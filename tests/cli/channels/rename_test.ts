import assert from "node:assert/strict";
import { fill } from "../../../bench/support/traffic.ts";
import { setChannels } from "../../operations/former_channels.ts";
import { OperatedPlant } from "../../operations/plant.ts";
import { outcomeOf } from "../../support/in_process.ts";

Deno.test("S401 a channel is renamed as the manual says, and takes the file again after a drop", async () => {
  const named = (name: string) => `${name}: {type: latest, filter: orders/#}`;
  await using plant = await OperatedPlant.open({ channels: named("orders") });
  const { broker } = plant;
  const file = `${broker.directory}/orders.jsonl`;
  await fill(plant.port, 0, 3, (i) => `orders/${i}`);
  const { stdout } = await outcomeOf(["--export", broker.database, "--channel", "orders"]);
  Deno.writeTextFileSync(file, stdout);
  const rename = async (from: string, to: string) => {
    await broker.stop();
    setChannels(plant, named(to));
    const said = await outcomeOf([
      "--import",
      file,
      "--channel",
      to,
      "-c",
      broker.configurationPath,
    ]);
    assert.match(said.stdout, /^Imported 3 records/, said.stderr);
    await broker.startAgain();
    assert.deepEqual(await plant.act("drop-channel", { channel: from }), [200, 1]);
  };
  await rename("orders", "sales");
  await rename("sales", "orders");
  await broker.stop();
  setChannels(plant, named("sales"));
  await broker.startAgain();
  // The new channel now has the offsets of which the first import's note speaks.
  await fill(plant.port, 0, 5, (i) => `orders/new/${i}`);
  await rename("orders", "sales");
});
