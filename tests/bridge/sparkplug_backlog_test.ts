/** A saguin centre and a webhook get a gateway's Sparkplug backlog in the order of the node. */
import assert from "node:assert/strict";
import { temporaryPlace } from "../support/broker_process.ts";
import { subscribed } from "../support/clients.ts";
import { acl, SECRET } from "../support/guarded.ts";
import { WireClient } from "../support/wire.ts";
import { BadLink } from "./peers.ts";
import { Receiver } from "./receiver.ts";
import { BridgeSite, lineOf, numbered, rule, to } from "./sites.ts";

const COUNT = 300;
const DEVICES = ["vat", "pump", "vat", "guarded", "mixer"];

/** Each line is `topic=number`. The node's QoS alternates between 0 and 1. */
async function fill({ port }: BridgeSite, group: string): Promise<string[]> {
  using node = await WireClient.connected(port, { clientId: "node" });
  const lines = numbered(COUNT, (n) => `spBv1.0/${group}/DDATA/n/${DEVICES[n % 5]}=${n}`);
  for (const [n, line] of lines.entries()) {
    const [topic, payload] = line.split("=");
    await node.publish({ topic, payload, ...n % 2 === 1 && { qos: 1, packetId: n } });
  }
  for (let n = 1; n < COUNT; n += 2) await node.expectPuback(n);
  return lines;
}

async function commits(site: BridgeSite): Promise<number> {
  const counts = (await site.get("/metrics")).matchAll(/^saguin_storage_commits_total.* (\d+)$/gm);
  return counts.reduce((sum, [, count]) => sum + Number(count), 0);
}

Deno.test("D18.50 a saguin centre passes a Sparkplug backlog on in order, in few commits", async () => {
  const channels = 'plant: {type: append, filter: "spBv1.0/plant/#"}';
  const planOf = (devices: readonly string[]) => ({
    channels,
    users: ["north", "host"],
    acl: acl({
      north: devices.flatMap((device) => [
        `{channel: plant, filter: "spBv1.0/plant/+/n/${device}", allow: [write]}`,
        `{topic: "spBv1.0/yard/+/n/${device}", allow: [write]}`,
      ]),
      host: ["{channel: plant, allow: [read]}", '{topic: "#", allow: [read]}'],
    }),
    // In the yard, only some of the topics need a write.
    more: 'ingest: {routes: [{filter: "spBv1.0/yard/+/n/vat", table: vats}]}\n',
  });
  await using centre = await BridgeSite.start(planOf(["vat", "pump", "mixer"]));
  using link = new BadLink(centre);
  link.open = false;
  const place = temporaryPlace();
  const login = { user: "north", password_file: `${place.directory}/secret` };
  Deno.writeTextFileSync(login.password_file, SECRET);
  const rules = [rule("out", "spBv1.0/#", { keep: "1MiB" })];
  const limit = { inflight_per_topic: 100 };
  const bridges = { up: to(link, rules, { ...login, ...limit }) };
  await using gateway = await BridgeSite.start({ channels, bridges }, place);
  using host = await WireClient.connected(centre.port, { userName: "host", password: SECRET });
  await subscribed(host, "spBv1.0/#", 0);
  const hear = async (count: number) => {
    const lines: string[] = [];
    while (lines.length < count) lines.push(lineOf(await host.expect("publish")));
    return lines;
  };

  const guarded: string[][] = [];
  for (const group of ["plant", "yard"]) {
    const lines = await fill(gateway, group);
    link.open = true;
    const others = lines.filter((line) => !line.includes("guarded"));
    guarded.push(lines.filter((line) => line.includes("guarded")));
    assert.deepEqual(await hear(others.length), others);
    const { parked } = await gateway.bridge((it) => it.parked_topics === guarded.length);
    assert.ok(parked.every(({ topic }) => topic.endsWith("/guarded")));
    link.open = false;
    link.cut();
    await gateway.bridge(({ state }) => state !== "connected");
  }

  const made = await commits(centre);
  assert.ok(made > 0 && made < COUNT / 5, `${made} commits`);

  await centre.reload(planOf(["+"]));
  link.open = true;
  const late = await hear(guarded.flat().length);
  for (const lines of guarded) assert.deepEqual(late.filter((it) => lines.includes(it)), lines);
});

Deno.test("D18.50 a webhook gets a Sparkplug backlog in order through failed requests", async () => {
  using receiver = new Receiver();
  receiver.answer = () => 503;
  const hook = receiver.webhook(["spBv1.0/#"], { batch_records: 20 });
  const channels = 'plant: {type: append, filter: "spBv1.0/plant/#"}';
  await using gateway = await BridgeSite.start({ channels, bridges: { hook } });
  const lines = await fill(gateway, "plant");
  receiver.answer = () => receiver.posts.length % 3 === 0 ? 503 : 204;
  assert.deepEqual(await receiver.upTo(...lines), lines);
});
