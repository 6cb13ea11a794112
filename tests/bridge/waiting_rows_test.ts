import assert from "node:assert/strict";
import { openDatabase } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { BridgeSite, Ear, publish, rule, to } from "./sites.ts";

const ingest = "routes: [{filter: plant/#, table: readings, columns: {n: INTEGER}, " +
  "qos0_commit_interval: 1m}]";

for (const direction of ["in", "out"]) {
  Deno.test(`N35 QoS 0 rows of an ${direction} rule wait, and keep their order`, async () => {
    const bridgeTo = (peer: BridgeSite) => ({ up: to(peer, [rule(direction, "plant/#")]) });
    await using peer = await BridgeSite.start(direction === "out" ? { ingest } : {});
    await using bridging = await BridgeSite.start({
      bridges: bridgeTo(peer),
      ...direction === "in" && { ingest },
    });
    await bridging.bridge((it) => it.state === "connected" && !it.healing);
    const [gateway, centre] = direction === "in" ? [peer, bridging] : [bridging, peer];
    using ear = await Ear.at(centre, "plant/#", 0);
    using client = await WireClient.connected(gateway.port);
    const stored = () => {
      using database = openDatabase(centre.broker.database);
      return database.prepare("SELECT n FROM readings ORDER BY _id").all().map(({ n }) => n);
    };
    const sent: number[] = [];
    const line = () => `plant/a={"n":${sent.push(sent.length) - 1}}`;
    await until("rows that wait", async () => {
      const lines = [line(), line(), line()];
      for (const each of lines) {
        await client.publish({ topic: "plant/a", payload: each.split("=")[1], qos: 0 });
      }
      await ear.upTo(lines);
      return stored().length === sent.length - lines.length;
    });
    const acknowledged = line();
    await publish(gateway, acknowledged);
    await ear.upTo([acknowledged]);
    await until("the rows", () => stored().length === sent.length);
    assert.deepEqual(stored(), sent);
  });
}
