/** Bridges and webhooks as readers: what they are owed, and what they are not. */
import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { Receiver } from "./receiver.ts";
import { BridgeSite, Ear, numbered, publish, rule, to } from "./sites.ts";

Deno.test("an expiry of 0 crosses a connected bridge both ways, and reaches a webhook", async () => {
  using receiver = new Receiver();
  await using centre = await BridgeSite.start();
  const up = to(centre, [
    rule("out", "up/#"),
    rule("in", "down/#"),
    rule("out", "log/#"),
    rule("in", "orders/#", { topic: "down/$#" }),
  ]);
  await using gateway = await BridgeSite.start({
    bridges: { up, hook: receiver.webhook(["up/#"]) },
  });
  await gateway.bridge();
  using above = await Ear.at(centre, "up/#");
  using group = await Ear.at(centre, "$share/g/log/#", 1);
  using below = await Ear.at(gateway, "down/#");
  await publish(centre, "down/ready=1", "orders/ready=2");
  await below.upTo(["down/ready=1", "down/ready=2"]);
  for (const qos of [0, 1, 2]) {
    const message = { payload: `${qos}`, qos, properties: { messageExpiry: 0 } };
    await publish(gateway, { topic: "up/x", ...message }, { topic: "log/x", ...message });
    await above.upTo([`up/x=${qos}`]);
    await group.upTo([`log/x=${qos}`]);
    await receiver.upTo(`up/x=${qos}`);
    await publish(centre, { topic: "down/x", ...message });
    await below.upTo([`down/x=${qos}`]);
    await publish(centre, { topic: "orders/y", ...message });
    await below.upTo([`down/y=${qos}`]);
  }
});

Deno.test("D11.26 retention of other topics is no loss for a bridge or a webhook, also over a kill", async () => {
  using receiver = new Receiver();
  await using centre = await BridgeSite.start();
  await using gateway = await BridgeSite.start({
    logLevel: "debug",
    channels: "log: {type: append, retention_bytes: 4KiB}",
    bridges: { up: to(centre, [rule("out", "log/up")]), hook: receiver.webhook(["log/up"]) },
  });
  using ear = await Ear.at(centre, "log/#");
  const sweeps = () =>
    gateway.broker.lines.filter((line) => /"retention removed records"/.test(line));
  for (const round of ["before", "after"]) {
    const before = sweeps().length;
    await publish(gateway, ...numbered(40, () => `log/other=${"x".repeat(1_000)}`));
    await until("a sweep", () => sweeps().length > before);
    if (round === "before") await gateway.crash();
    await publish(gateway, `log/up=${round}`);
    await ear.upTo([`log/up=${round}`]);
    await receiver.upTo(`log/up=${round}`);
    assert.deepEqual(JSON.parse(await gateway.get("/v1/operations/position-lost")).readers, []);
  }
});
