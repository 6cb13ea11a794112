/** Absent subscribers whose topics a change of the configuration gives to a channel, on any provider. */
import assert from "node:assert/strict";
import { left, pinged, subscribed, takenAll } from "../../support/clients.ts";
import { text } from "../../support/house.ts";
import { InProcessServer, rulesOf, type ServerOptions } from "../../support/server.ts";
import { connect, expire, subscribeAndLeave } from "./passed_sessions.ts";

export const OTHER = "other: {type: append}";

export function withMeter(filter = "barn/meter/#", start = "tail"): string {
  const meter = `{type: append, filter: "${filter}", start: ${start}, retention_period: 1h}`;
  return `${OTHER}\nmeter: ${meter}`;
}

async function restart(server: InProcessServer, channels: string): Promise<void> {
  server.configure({ channels });
  await server.restart();
}

/** The last record follows all that wait, so it shows that the session gets no others. */
async function returns(server: InProcessServer, id: string, words: string[], gaps: string[] = []) {
  await server.publish(["barn/meter/power", "last"]);
  using back = await connect(server, id);
  assert.deepEqual([back.present, back.gaps], [true, gaps]);
  const got = await takenAll(back.client, words.length + 1);
  assert.deepEqual(got.map(text).sort(), [...words, "last"].sort());
  await pinged(back.client);
  await left(back.client);
}

type Change = (server: InProcessServer, subscribe: () => Promise<void>) => Promise<void>;

/** Each leaves the channel `meter` on `barn/meter/#`, and lets the device subscribe before that. */
const CHANGES: Record<string, Change> = {
  "a restart adds the channel": async (server, subscribe) => {
    await subscribe();
    await restart(server, withMeter());
  },
  "a reload adds the channel": async (server, subscribe) => {
    await subscribe();
    assert.ok(await server.reload({ channels: withMeter() }));
  },
  "a reload adds it with start: floor": async (server, subscribe) => {
    await subscribe();
    await server.restart();
    assert.ok(await server.reload({ channels: withMeter(undefined, "floor") }));
  },
  "a restart brings it back": async (server, subscribe) => {
    await restart(server, withMeter());
    await server.publish(["barn/meter/power", "old"]);
    await restart(server, OTHER);
    await subscribe();
    await restart(server, withMeter());
  },
  "a reload brings it back": async (server, subscribe) => {
    await restart(server, withMeter());
    await server.publish(["barn/meter/power", "old"]);
    await restart(server, OTHER);
    await subscribe();
    assert.ok(await server.reload({ channels: withMeter() }));
  },
  "a restart brings it back to one of its readers": async (server, subscribe) => {
    await restart(server, withMeter());
    await server.publish(["barn/meter/power", "old"]);
    await subscribe();
    await restart(server, OTHER);
    await restart(server, withMeter());
  },
  "a restart widens it": async (server, subscribe) => {
    await restart(server, withMeter("barn/meter/gas"));
    await server.publish(["barn/meter/gas", "old"]);
    await subscribe();
    await restart(server, withMeter());
  },
  "a restart widens it for one of its former readers": async (server, subscribe) => {
    await restart(server, withMeter("barn/meter/gas"));
    using device = await connect(server, "valve");
    await subscribed(device.client, "barn/meter/gas");
    await device.client.unsubscribe({ filters: ["barn/meter/gas"] });
    await device.client.expectUnsuback(1);
    await left(device.client);
    await subscribe();
    await restart(server, withMeter());
  },
  "a restart removes a channel that lay inside it": async (server, subscribe) => {
    await restart(server, `${withMeter()}\npower: {type: latest, filter: barn/meter/power}`);
    await server.publish(["barn/meter/gas", "old"]);
    await subscribe();
    await restart(server, withMeter());
  },
};

async function retentionEmpties(server: InProcessServer): Promise<void> {
  await expire(server, 70, { meter: server.broker.routes.channel("meter").store.next() });
}

export async function checkPlacements(
  test: Deno.TestContext,
  storage: () => ServerOptions,
  changes = Object.keys(CHANGES),
): Promise<void> {
  for (const name of changes) {
    await rulesOf(test)(name, async () => {
      await using server = await InProcessServer.start({ ...storage(), channels: OTHER });
      await CHANGES[name](server, async () => {
        await subscribeAndLeave(server, "quick", "barn/meter/power");
        await subscribeAndLeave(server, "member", "$share/barn/barn/meter/power");
        await subscribeAndLeave(server, "valve", "barn/meter/power", "barn/valve");
      });
      await server.publish(["barn/meter/power", "new"], ["barn/valve", "open"]);
      await returns(server, "quick", ["new"]);
      await returns(server, "member", ["new", "last"]);
      await retentionEmpties(server);
      await server.restart();
      await returns(server, "valve", ["open"], ["meter"]);
    });
  }
}
