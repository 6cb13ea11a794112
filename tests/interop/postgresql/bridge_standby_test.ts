import assert from "node:assert/strict";
import { lockOut } from "../../bridge/locked_out.ts";
import { BridgeSite, Ear, numbered, publish, rule, to } from "../../bridge/sites.ts";
import { member, serving } from "./support/plant.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("a bridge follows a takeover, and each record crosses once", async () => {
  const options = {
    url: server.url,
    providerKeys: `schema: ${server.schema()}`,
    channels: "crash: {type: append}\nlog: {type: append}\norders: {type: append}",
  };
  await using one = await member(options);
  await serving(one);
  await using two = await member(options);
  const peer = [two, one].map(({ port }) => `tcp://127.0.0.1:${port}`);
  const rules = [rule("out", "log/#"), rule("in", "orders/#")];
  await using gateway = await BridgeSite.start({ bridges: { up: to(one, rules, { peer }) } });
  assert.equal((await gateway.bridge()).peer, peer[1]);
  using near = await Ear.at(gateway, "orders/#");
  const [readings, orders] = ["log", "orders"].map((root) => numbered(60, (n) => `${root}/a=${n}`));
  await Promise.all([
    publish(gateway, ...readings.slice(0, 30)),
    publish(one, ...orders.slice(0, 30)),
  ]);
  await one.kill();
  await publish(gateway, ...readings.slice(30));
  await serving(two);
  await publish(two, ...orders.slice(30));
  using far = await Ear.at(two, "log/#");
  assert.deepEqual(await far.upTo(readings), readings);
  assert.deepEqual(await near.upTo(orders), orders);
  assert.equal((await gateway.bridge()).peer, peer[0]);
});

Deno.test("D18.41 only a bridge's own online becomes offline", () =>
  lockOut(
    { url: server.url, providerKeys: `schema: ${server.schema()}` },
    "reload",
  ));
