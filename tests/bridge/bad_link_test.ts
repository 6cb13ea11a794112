/** Load in both directions over a link that fails at random, between brokers that are killed. */
import assert from "node:assert/strict";
import { CAMPAIGN } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";
import { sleep } from "../support/wait.ts";
import { ConnectionEnded, WireClient } from "../support/wire.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, Ear, rule, to } from "./sites.ts";

const WINDOW = 20;
const ROUNDS = 3 * CAMPAIGN;

/** Publishes rising numbers until `over`; returns the acknowledged ones as they are to arrive. */
async function load(
  site: BridgeSite,
  root: string,
  lands: string,
  over: AbortSignal,
): Promise<string[]> {
  const acknowledged: string[] = [];
  for (let n = 0; !over.aborted; await sleep(30)) {
    try {
      using client = await WireClient.connected(site.port, { clientId: root });
      for (; !over.aborted; await sleep(20)) {
        const batch = Array.from({ length: 8 }, () => ++n);
        for (const [at, each] of batch.entries()) {
          await client.publish({
            topic: `${root}/${each % 5}`,
            payload: `${each}`,
            qos: 1,
            packetId: at + 1,
          });
        }
        for (const [at, each] of batch.entries()) {
          await client.expectPuback(at + 1);
          acknowledged.push(`${lands}/${each % 5}=${each}`);
        }
      }
    } catch (error) {
      if (!(error instanceof ConnectionEnded || (error as Error).name in Deno.errors)) throw error;
    }
  }
  return acknowledged;
}

Deno.test("every acknowledged record arrives, in order, with few repeats", async () => {
  const random = seeded("bad link");
  await using central = await BridgeSite.start();
  using link = new BadLink(central);
  const up = to(link, [
    rule("out", "log/a/#"),
    rule("out", "kept/#", { topic: "log/b/$#", keep: "256MiB" }),
    rule("in", "orders/#"),
  ], { keep_alive: "1s", connect_timeout: "2s", receive_maximum: WINDOW });
  await using gateway = await BridgeSite.start({ bridges: { up } });
  await gateway.bridge();
  const over = new AbortController();
  const flows = ([
    [gateway, "log/a", central, "log/a"],
    [gateway, "kept", central, "log/b"],
    [central, "orders", gateway, "orders"],
  ] as const).map(([from, root, into, lands]) => ({
    into,
    lands,
    sent: load(from, root, lands, over.signal),
  }));

  const anySocket = () => [...link.sockets].at(random.below(2));
  const mishaps = [
    () => link.cut(),
    () => anySocket()?.end(),
    () => anySocket()?.removeAllListeners("data").resume(),
    async () => {
      const socket = anySocket()?.pause();
      await sleep(random.between(50, 400));
      socket?.resume();
    },
  ];
  try {
    for (let round = 0; round < ROUNDS; round++) {
      for (let i = 0; i < 8; i++) {
        await mishaps[random.below(mishaps.length)]();
        await sleep(random.between(10, 300));
      }
      const victims = [[gateway], [central], [gateway, central]][round % 3];
      await Promise.all(victims.map((site) => site.crash()));
      await sleep(random.between(10, 300));
    }
  } finally {
    over.abort();
  }

  for (const { into, lands, sent } of flows) {
    using ear = await Ear.at(into, `${lands}/#`, 0);
    const heard = await ear.upTo(await sent);
    const first = new Set(heard);
    console.log(`${lands}: ${first.size} records, ${heard.length - first.size} repeated`);
    assert.ok(first.size > 0);
    // Only a broker that is killed forgets what it has seen, and each is in two rounds of three.
    assert.ok(heard.length - first.size <= WINDOW * ROUNDS * 2 / 3);
    const newest = new Map<string, number>();
    for (const line of first) {
      const [topic, n] = line.split("=");
      assert.ok(+n > (newest.get(topic) ?? 0), `${line} came after ${newest.get(topic)}`);
      newest.set(topic, +n);
    }
  }
});
