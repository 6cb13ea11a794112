import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import {
  assertAbandonedQueueYields,
  assertFullChannelEvictsNothing,
} from "../../support/waiting_readers.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

for (
  const [name, check] of [
    ["D8.15 on PostgreSQL, a full channel evicts no message", assertFullChannelEvictsNothing],
    ["D8.70 on PostgreSQL, an abandoned queue yields down to half", assertAbandonedQueueYields],
  ]
) {
  Deno.test(name, async () => {
    const options = {
      url: server.url,
      providerKeys: `schema: ${server.schema()}\nmax_bytes: 12MiB`,
      limits: "max_message_size: 64KiB",
      channels: "log: {type: append}",
    };
    await using broker = await BrokerProcess.start((place) => configurationText(place, options));
    await check(broker, "x", () => broker.restart("kill"));
  });
}
