/** A centre whose storage is slow, while many gateways send their backlogs. */
import assert from "node:assert/strict";
import { BridgeIntake } from "../../src/broker/peers/intake.ts";
import type { PublishEntry } from "../../src/storage/contract.ts";
import { InProcessServer, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { relayed } from "./resends_scenario.ts";
import { numbered } from "./sites.ts";

const GATEWAYS = 30;
const WINDOW = 256;
const STORED_A_SECOND = 200;

Deno.test("D18.82 a slow centre answers every gateway within seconds", async () => {
  await using centre = await InProcessServer.start({ channels: "log: {type: append}" });
  using all = new DisposableStack();
  const [live, ...refilling] = await Promise.all(
    numbered(1 + GATEWAYS, (n) => `gateway${n}`)
      .map(async (clientId) => all.use(await WireClient.connected(centre.port, { clientId }))),
  );
  const provider = centre.broker.providers.get("store")!;
  const submit = provider.submit.bind(provider);
  const waiting: { entry: PublishEntry; topic: string; since: number }[] = [];
  let second = 0;
  provider.submit = (entry) =>
    void waiting.push({ entry, topic: entry.rows[0].message.topic, since: second });
  all.defer(() => {
    provider.submit = submit;
    for (const { entry } of waiting) submit(entry);
  });

  for (const [n, gateway] of refilling.entries()) await gateway.send(relayed(`log/${n}`, WINDOW));
  const unstored = new Map(refilling.map((_, n) => [`log/${n}`, WINDOW]));
  const log = provider.append("log");
  let longestWait = 0;
  for (; unstored.size > 0; second++) {
    if (second <= 20 && second % 10 === 0 && !unstored.has("log/live")) {
      await live.send(relayed("log/live", 1));
      unstored.set("log/live", 1);
    }
    await until(
      "a record of each gateway in the queue",
      () => new Set(waiting.map(({ topic }) => topic)).size === unstored.size,
    );
    const next = waiting.splice(0, STORED_A_SECOND);
    const end = log.next() + next.length;
    for (const { entry, topic, since } of next) {
      submit(entry);
      longestWait = Math.max(longestWait, second - since);
      if (unstored.set(topic, unstored.get(topic)! - 1).get(topic) === 0) unstored.delete(topic);
    }
    await until("the commit", () => log.next() === end);
    centre.time.passAtOnce(SECOND);
  }
  assert.ok(longestWait < 15, `a record waited ${longestWait} s`);
  for (const gateway of refilling) {
    for (let packetId = 1; packetId <= WINDOW; packetId++) await gateway.expectPuback(packetId);
  }
});

Deno.test("D18.82 neither a lone bridge nor the bridges of a fast centre are held back", () => {
  const intake = new BridgeIntake({ monotonic: () => 0 });
  const isHeld = (connection: object, records: number) =>
    numbered(records, String).some(() => {
      intake.arrived(connection);
      return intake.hasItsShare(connection);
    });
  const lone = {};
  assert.equal(isHeld(lone, 10_000), false);
  for (let n = 0; n < 10_000; n++) intake.answered(lone);
  for (let n = 0; n < GATEWAYS; n++) assert.equal(isHeld({}, WINDOW), false);
});
