import assert from "node:assert/strict";
import { durable, durableOn, left, nothingMore, published, takenAll } from "../support/clients.ts";
import { OperationsHouse } from "./house.ts";

Deno.test("the lag of a group stands in its route, the overview and the metrics", async () => {
  await using ops = await OperationsHouse.open({
    provider: "memory",
    channels: "log:\n  type: append",
  });
  const { house } = ops;
  const client = await durableOn(house, "member", '$share/a"b/+/mine');
  await left(client);
  using writer = await house.client({ clientId: "writer", keepAlive: 0 });
  for (const topic of ["log/other", "log/mine", "log/mine", "plain/mine"]) {
    await published(writer, topic, "x");
    await house.time.pass(10_000);
  }
  const group = { group: 'a"b', filter: "+/mine", ordered: false, members: 1, connected: 0 };
  const groups = [
    { ...group, channel: "log", position: 2, inflight: 0, lag_records: 2, lag_seconds: 30 },
    { ...group, channel: null, position: null, inflight: null, lag_records: 1, lag_seconds: 10 },
  ];
  assert.deepEqual(await ops.json("groups"), { groups, total: 2, returned: 2 });
  assert.deepEqual((await ops.json("overview")).groups, groups);
  const series = async () => {
    await ops.scrape();
    return (await ops.get("/metrics")).body.match(/^saguin_group_.*/gm);
  };
  const expected = (...values: number[]) =>
    ["lag_records", "lag_seconds", "members"].map((name, i) =>
      `saguin_group_${name}{channel="log",group="a\\"b",filter="+/mine"} ${values[i]}`
    );
  assert.deepEqual(await series(), expected(2, 90, 0));
  using back = (await durable(house, "member", { keepAlive: 0 })).client;
  await takenAll(back, 3);
  await nothingMore(back);
  await published(writer, "log/other", "no lag of this group");
  assert.deepEqual(await series(), expected(0, 0, 1));
});
