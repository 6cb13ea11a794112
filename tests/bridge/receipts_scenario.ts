/** A centre is killed after it has stored bridged records, and before the gateway knows that. */
import assert from "node:assert/strict";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import type { BrokerOptions } from "../support/broker_process.ts";
import { subscribed } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { healed, rowsAt, storedAt } from "./disks.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, lineOf, numbered, publish, rule, to } from "./sites.ts";

const COUNT = 5;
const ROOTS = ["table", "jobs", "amqp", "session", "volatile"];

export async function storeOnce(way: "pushed" | "pulled", storage: BrokerOptions): Promise<void> {
  const amqpPort = freePort();
  const target = { port: 0 };
  using link = new BadLink(target);
  const bridges = {
    up: to(link, ROOTS.map((root) => rule(way === "pushed" ? "out" : "in", `${root}/#`))),
  };
  await using gateway = await BridgeSite.start(way === "pushed" ? { bridges } : {});
  await using centre = await BridgeSite.start({
    ...storage,
    ...way === "pulled" && { bridges },
    broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${amqpPort}"}}}`,
    // A kill takes the channel's records, but not their rows.
    otherProviders: () => "ram: {type: memory, snapshot_dir: none}",
    channels: "jobs: {type: queue}\nvolatile: {type: append, storage: ram}",
    ingest: 'routes: [{filter: "table/#", table: t}, {filter: "volatile/#", table: t}]',
  });
  const [near, far] = way === "pushed" ? [gateway, centre] : [centre, gateway];
  target.port = far.port;
  const session = { clientId: "away", cleanStart: false, properties: { sessionExpiry: 3_600 } };
  using away = await WireClient.connected(centre.port, session);
  await subscribed(away, "session/#", 2);
  await away.disconnect();
  const queued = async () => {
    using client = await AmqpClient.connected(amqpPort);
    const { messages } = await client.declare("q", { durable: true });
    await client.call(amqp.queueBind(1, "q", "amq.topic", "amqp.#"), "bind-ok");
    return messages;
  };
  await queued();
  await healed(near);

  const release = link.stall(way === "pushed" ? "down" : "up");
  const linesOf = (root: string) => numbered(COUNT, (n) => `${root}/${n}=${n}`);
  const send = (lines: string[]) =>
    publish(
      gateway,
      ...lines.map((line) => line.split("=")).map(([topic, payload]) => (
        { topic, payload, qos: 2 as const }
      )),
    );
  await send(ROOTS.flatMap(linesOf));
  await until("the rows", async () => (await rowsAt(centre, "t")).length === 2 * COUNT);
  await centre.crash();
  release();
  await send(["table/last=1", "session/last=1"]);
  await until("the last row", async () => (await rowsAt(centre, "t")).includes("table/last"));
  await healed(near);

  const topics = [...linesOf("table"), "table/last=1", ...linesOf("volatile")];
  assert.deepEqual(await rowsAt(centre, "t"), topics.map((line) => line.split("=")[0]));
  assert.deepEqual((await storedAt(centre, "volatile")).sort(), linesOf("volatile"));
  assert.equal(await queued(), COUNT);
  assert.match(await centre.get("/metrics"), new RegExp(`^saguin_queue_depth\\S* ${COUNT}$`, "m"));
  using back = await WireClient.connected(centre.port, session);
  const heard: string[] = [];
  while (heard.at(-1) !== "session/last=1") heard.push(lineOf(await back.expect("publish")));
  assert.deepEqual(heard.slice(0, -1).sort(), linesOf("session"));
}
