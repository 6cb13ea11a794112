/** The flag of a Will, as a saguin's bridge sees it at the last broker of its way. */
import assert from "node:assert/strict";
import { digest } from "../../src/broker/publishing/messages.ts";
import { published, subscribed } from "../support/clients.ts";
import { overBoth, property } from "../support/house.ts";
import { WireClient } from "../support/wire.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, CHANNELS, Ear, lineOf, publish, rule, to } from "./sites.ts";
import { GREETING, nextRecord } from "./greeting.ts";

/** Too large for a batch. */
const LARGE = "x".repeat(40_000);

interface Reachable {
  readonly port: number;
}

async function reader({ port }: Reachable, userProperties: Iterable<unknown> = GREETING) {
  const properties = { userProperties: [...userProperties] };
  const client = await WireClient.connected(port, { clientId: crypto.randomUUID(), properties });
  await subscribed(client, "#", 0);
  return client;
}

/** Reads until `count` wanted topics have come, and returns those that were labelled as Wills. */
async function willsAmong(client: WireClient, count: number, wanted = /./): Promise<string[]> {
  const labelled = new Map<string, boolean>();
  while (labelled.size < count) {
    const packet = await nextRecord(client);
    if (!wanted.test(packet.topic)) continue;
    labelled.set(packet.topic, property(packet, "saguin-will").length > 0);
  }
  return [...labelled.keys()].filter((topic) => labelled.get(topic)).sort();
}

/** Loses a connection for each topic, and waits until the Wills are published. */
async function die(at: Reachable, topics: readonly string[], will = {}): Promise<void> {
  using ear = await Ear.at(at);
  const wills = topics.map((topic) => ({ topic, payload: "gone", qos: 1, ...will }));
  for (const each of wills) (await WireClient.connected(at.port, { will: each })).close();
  await ear.upTo(wills.map(lineOf));
}

const config = { channels: CHANNELS, snapshots: true };

overBoth("D19.23 the flag is stored, and only a saguin gets it", config, async (
  house,
) => {
  const topics = ["log/will", "plain/will", "state/will"];
  await die(house, topics, { retain: true });
  await publish(house, "log/live=1");
  await house.restart();
  using saguin = await reader(house);
  assert.deepEqual(await willsAmong(saguin, 4), topics);
  for (const greeting of [[], GREETING.slice(0, 1)]) {
    using other = await reader(house, greeting);
    assert.deepEqual(await willsAmong(other, 4), []);
  }
});

overBoth("D19.23 a client cannot set the flag", config, async (house) => {
  using saguin = await reader(house);
  using client = await house.client();
  const seal = digest({ topic: "sealed", payload: new TextEncoder().encode("gone") });
  const userProperties = [["saguin-will", "1"], ["saguin-via", `${seal};1;gateway`]];
  for (const topic of ["plain", "sealed"]) {
    await published(client, topic, "gone", { properties: { userProperties } });
  }
  assert.deepEqual(await willsAmong(saguin, 2), []);
}, ["memory"]);

Deno.test("D19.23 the flag crosses two hops, live and from storage after a kill", async () => {
  await using centre = await BridgeSite.start();
  await using middle = await BridgeSite.start({
    bridges: { up: to(centre, [rule("out", "#")], { client_id: "middle" }) },
  });
  using link = new BadLink(middle);
  const rules = [
    rule("out", "kept/#", { keep: "1MiB" }),
    rule("out", "old/#", { topic: "new/$#" }),
    ...["plain/#", "log/#", "state/#"].map((filter) => rule("out", filter)),
  ];
  await using gateway = await BridgeSite.start({ bridges: { up: to(link, rules) } });
  await Promise.all([middle.bridge(), gateway.bridge()]);
  using saguin = await reader(centre);
  await die(gateway, ["plain/qos0"], { qos: 0 });
  await die(gateway, ["plain/qos2"], { qos: 2 });
  await die(gateway, ["plain/large"], { payload: LARGE });
  await publish(gateway, "plain/live=1");
  assert.deepEqual(await willsAmong(saguin, 4), ["plain/large", "plain/qos0", "plain/qos2"]);

  await gateway.bridge(({ sent }) => sent === 4);
  link.open = false;
  link.cut();
  await gateway.bridge(({ state }) => state !== "connected");
  await die(gateway, ["kept/a", "log/a", "old/a", "plain/a", "state/a"]);
  await publish(gateway, "log/live=1");
  await gateway.crash();
  link.open = true;
  const stored = ["kept/a", "log/a", "new/a", "plain/a", "state/a"];
  assert.deepEqual(await willsAmong(saguin, 6, /\/a$|^log/), stored);
});

Deno.test("D19.23 an inbound rule gets the flag, live and with stored values", async () => {
  await using gateway = await BridgeSite.start();
  const stored = ["log/a", "plain/a", "state/a"];
  await die(gateway, stored, { retain: true });
  await using centre = await BridgeSite.start({ bridges: { up: to(gateway, [rule("in", "#")]) } });
  using saguin = await reader(centre);
  assert.deepEqual(await willsAmong(saguin, 3), stored);
  await die(gateway, ["large/b"], { payload: LARGE });
  await die(gateway, ["small/b"]);
  await publish(gateway, "live/b=1");
  assert.deepEqual(await willsAmong(saguin, 3, /\/b$/), ["large/b", "small/b"]);
});
