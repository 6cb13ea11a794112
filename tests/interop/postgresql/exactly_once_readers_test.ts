/** A QoS 2 reader of an append channel while a standby takes over. */
import { CHANNELS, ExactlyOnceScenario } from "../../crash/exactly_once_scenario.ts";
import { member, serving } from "./support/plant.ts";
import { PostgresServer, versions } from "./support/server.ts";

for (const version of versions(1)) {
  Deno.test(`Q5 D11.22 QoS 2 arrives once when a standby takes over after a kill or a stop, on ${version}`, async () => {
    await using server = await PostgresServer.start(version);
    const parts = { url: server.url, channels: CHANNELS, ingest: undefined };
    await using one = await member(parts);
    await serving(one);
    await using two = await member(parts);
    const scenario = new ExactlyOnceScenario();
    for (const [owner, standby, end] of [[one, two, "kill"], [two, one, "stop"]] as const) {
      if (!standby.running) await standby.startAgain();
      using _reader = await scenario.leaveOpen(owner.port);
      await owner[end]();
      await serving(standby);
      await scenario.check(standby.port);
    }
  });
}
