/** Gateways lose their acknowledgements and stay away, while the rest of a fleet goes on sending. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { digest } from "../../src/broker/publishing/messages.ts";
import type { BrokerOptions } from "../support/broker_process.ts";
import { encodePublish } from "../support/mqtt_bytes.ts";
import type { Random } from "../support/random.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { backUp, healed, restore, storedAt } from "./disks.ts";
import { BadLink } from "./peers.ts";
import { send } from "./resuming.ts";
import { BridgeSite, CHANNELS, rule, to } from "./sites.ts";

/** The shared memory has two sets of 32,768 ids. */
const MORE_THAN_SHARED = 66_000;

/** Returns so many PUBLISH packets as a bridge would send them, each with a new id. */
export function relayed(topic: string, count: number): Uint8Array {
  const payload = Uint8Array.of(1);
  const via = ["saguin-via", `${digest({ topic, payload })};1;elsewhere`];
  return Buffer.concat(Array.from({ length: count }, (_, n) => {
    const userProperties = [["saguin-id", crypto.randomUUID()], via];
    return encodePublish({
      topic,
      payload,
      qos: 1,
      packetId: n + 1,
      properties: { userProperties },
    });
  }));
}

async function restOfFleetSends(centre: BridgeSite): Promise<void> {
  using client = await WireClient.connected(centre.port, { clientId: "rest" });
  for (let sent = 0; sent < MORE_THAN_SHARED; sent += 1_000) {
    await client.send(relayed("orders/a", 1_000));
    for (let left = 1_000; left > 0;) {
      const answers = await client.some();
      assert.ok(answers.every(({ type, reasonCode }) => type === "puback" && !reasonCode));
      left -= answers.length;
    }
  }
}

/**
 * The first gateway's card is cloned. Half of the cards return to a centre that has kept running, and the
 * others after its kill.
 */
export async function resendInBusyFleet(
  random: Random,
  gateways: number,
  ofCentre: BrokerOptions = {},
): Promise<void> {
  await using all = new AsyncDisposableStack();
  const centre = all.use(await BridgeSite.start({ channels: CHANNELS, ...ofCentre }));
  const ledger: string[] = [];
  const arrived = async () =>
    (await storedAt(centre, "log")).map((line) => line.split("=")[1]).sort();

  const cardOf = async (number: number, name = `gateway${number}`) => {
    const link = all.use(new BadLink(centre));
    link.open = false;
    const keys = { client_id: `gateway${number}`, publish_timeout: "2m" };
    const up = to(link, [rule("out", "log/#", { resend_lost: true })], keys);
    const site = all.use(await BridgeSite.start({ bridges: { up } }));
    return {
      site,
      async visit(readings: number) {
        link.open = true;
        await send(site, ledger, name, readings);
        await healed(site);
      },
      async leave(unconfirmed: number) {
        const hear = link.stall("down");
        await send(site, ledger, name, unconfirmed);
        await until("the readings", async () => new Set(await arrived()).size === ledger.length);
        link.open = false;
        link.cut();
        hear();
        await site.bridge(({ state }) => state !== "connected");
      },
    };
  };

  const cards = await Promise.all(Array.from({ length: gateways }, (_, number) => cardOf(number)));
  for (const card of cards) await card.visit(random.between(1, 700));
  const [original, ...others] = cards;
  const clone = await cardOf(0, "clone");
  await original.leave(random.between(1, 60));
  await restore(clone.site, await backUp(original.site));
  // Both cards now send the copied readings, and then different ones at the same offsets.
  for (const card of [original, clone]) {
    await card.visit(random.between(1, 40));
    await card.leave(random.between(60, 150));
  }
  for (const [at, card] of others.entries()) await card.leave(at ? random.between(1, 31) : 128);

  await restOfFleetSends(centre);
  const returning = random.shuffled([...cards, clone]);
  for (const [at, card] of returning.entries()) {
    if (at >= returning.length / 2) await centre.crash();
    if (at % 2 === 1) await card.site.crash();
    await card.visit(random.between(1, 20));
    await card.leave(0);
    assert.deepEqual(await arrived(), ledger.toSorted());
  }
}
