import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { assertRestoredBacklogYields } from "../../support/waiting_readers.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("D8.70 on PostgreSQL, a restored backlog yields what a channel needs", async () => {
  const options = {
    url: server.url,
    providerKeys: `schema: ${server.schema()}\nmax_bytes: 12MiB`,
    limits: "max_message_size: 64KiB",
    channels: "log: {type: append}",
  };
  await using broker = await BrokerProcess.start((place) => configurationText(place, options));
  await assertRestoredBacklogYields(broker, "x", () => broker.restart("kill"));
});
