/**
 * The longest wait of a publisher while Save stores the retained messages of a filter, while a rule
 * reads them, and while the route is saved again. It fails above one second, or if a row is doubled.
 *
 *     deno run -A bench/saved_retained.ts [--messages 10000] [--only sqlite,postgresql] [--smoke]
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { PostgresServer } from "../tests/interop/postgresql/support/server.ts";
import { SavingSite } from "../tests/operations/saved/site.ts";
import { sleep, until } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { longestWait, SENSOR } from "./support/longest_wait.ts";

const { values } = parseArgs({
  options: {
    messages: { type: "string", default: "10000" },
    only: { type: "string", default: "sqlite,postgresql" },
    smoke: { type: "boolean", default: false },
  },
});
const messages = values.smoke ? 500 : Number(values.messages);
const IN_FLIGHT = 50;

/** The first device has an empty battery. */
async function retainAll(client: WireClient): Promise<void> {
  for (let sent = 0; sent < messages;) {
    const count = Math.min(IN_FLIGHT, messages - sent);
    for (let packetId = 1; packetId <= count; packetId++, sent++) {
      const payload = JSON.stringify({ ...SENSOR, ...sent === 0 && { battery: 0 } });
      await client.publish({ topic: `home/r${sent}`, payload, qos: 1, retain: true, packetId });
    }
    for (let i = 0; i < count; i++) assert.ok((await client.expect("puback")).reasonCode < 0x80);
  }
}

for (const provider of values.only.split(",")) {
  await using server = provider === "postgresql" ? await PostgresServer.start() : undefined;
  await using site = await SavingSite.start({ server });
  using client = await WireClient.connected(site.broker.port, { clientId: "sensor" });
  await retainAll(client);
  const { route } = await site.suggest("home/r1", { filter: "home/+" });
  const rule = { table: route.table, value: "battery", below: 5 };
  const rows = async () =>
    Number((await site.sql(`SELECT count(*) FROM ${route.table} WHERE _topic <> 'home/d1'`))[0]);
  const save = async () => {
    const { retained } = await site.change("add-route", { route, retained: true });
    assert.equal(retained.error, undefined);
    await until("the rows", async () => await rows() >= messages, 600_000, 500);
  };
  const watch = async () => {
    await site.change("add-rule", { name: "empty", rule, retained: true });
    await until(
      "the alert",
      async () => (await site.get("alerts")).alerts.length > 0,
      600_000,
      200,
    );
  };
  const rest = () => sleep(values.smoke ? 100 : 3_000);
  const steps = { "Save": save, "a rule": watch, "Save again": save, "at rest": rest };
  for (const [name, step] of Object.entries(steps)) {
    const began = performance.now();
    const longest = await longestWait(client, step());
    const seconds = ((performance.now() - began) / 1_000).toFixed(1);
    console.log(
      `${provider}, ${name}: longest wait ${longest} ms in ${seconds} s, ${await rows()} rows`,
    );
    assert.equal(await rows(), messages);
    assert.ok(values.smoke || longest < 1_000);
  }
}
