/** One busy topic between two saguins shares commits at the peer, and stays in order. */
import assert from "node:assert/strict";
import { WireClient } from "../support/wire.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, Ear, rule, to } from "./sites.ts";

const COUNT = 300;

/** Sizes vary, so that a nearly full channel could refuse one record and accept the next. */
async function fill(site: BridgeSite, topic: string, retain = false): Promise<string[]> {
  using client = await WireClient.connected(site.port, { clientId: "meter" });
  const payloads = Array.from({ length: COUNT }, (_, n) => `${n}`.padEnd(n % 3 ? 8 : 900, "."));
  for (const [n, payload] of payloads.entries()) {
    await client.publish({ topic, payload, retain, qos: 1, packetId: n + 1 });
  }
  for (let n = 1; n <= COUNT; n++) await client.expectPuback(n);
  return payloads.map((payload) => `${topic}=${payload}`);
}

async function commits(site: BridgeSite): Promise<number> {
  const counts = (await site.get("/metrics")).matchAll(/^saguin_storage_commits_total.* (\d+)$/gm);
  return counts.reduce((sum, [, count]) => sum + Number(count), 0);
}

async function drains(t: Deno.TestContext, direction: "in" | "out"): Promise<void> {
  const channels = (more = "") => `log: {type: append}\norders: {type: append${more}}`;
  const target = { port: 0 };
  using link = new BadLink(target);
  const topics = ["log/#", "orders/#", "plain/#"].map((filter) => rule(direction, filter));
  const bridges = { up: to(link, topics) };
  const receiving = direction === "in" ? { bridges } : {};
  const broker = "limits: {max_message_size: 4KiB}";
  link.open = false;
  await using centre = await BridgeSite.start({
    ...receiving,
    broker,
    channels: channels(", max_bytes: 64KiB"),
  });
  await using gateway = await BridgeSite.start(direction === "out" ? { bridges } : {});
  const [bridging, peer] = direction === "in" ? [centre, gateway] : [gateway, centre];
  target.port = peer.port;
  link.open = true;
  await bridging.bridge((it) => it.state === "connected" && !it.healing);
  const backlog = async (topic: string, retain = false) => {
    link.open = false;
    link.cut();
    await bridging.bridge(({ state }) => state !== "connected");
    const lines = await fill(gateway, topic, retain);
    link.open = true;
    return lines;
  };

  for (const [topic, retain] of [["log/a", false], ["plain/a", direction === "out"]] as const) {
    await t.step(topic, async () => {
      using ear = await Ear.at(centre, topic, 1);
      const lines = await backlog(topic, retain);
      assert.deepEqual((await ear.upTo(lines)).slice(0, COUNT), lines);
    });
  }
  const made = await commits(centre);
  assert.ok(made > 0 && made < COUNT / 2, `${made} commits for ${2 * COUNT} records`);

  await t.step("a channel that fills up", async () => {
    const lines = await backlog("orders/a");
    if (direction === "out") await gateway.bridge(({ held }) => held);
    else await centre.said(/a bridge cannot store what comes in/);
    await centre.crash({ ...receiving, channels: channels() });
    using ear = await Ear.at(centre, "orders/a", 1);
    assert.deepEqual(await ear.upTo(lines), lines);
  });
}

for (const direction of ["out", "in"] as const) {
  Deno.test(
    `D18.25 a busy topic of an ${direction} rule shares commits, and a refusal keeps its order`,
    (t) => drains(t, direction),
  );
}
