/** A reload that adds channels and ingest routes beside connected clients, for any provider. */
import assert from "node:assert/strict";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  type Place,
} from "../support/broker_process.ts";
import { left, published, subscribed, taken, takenAll } from "../support/clients.ts";
import { text } from "../support/house.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";

/** Writes the configuration, sends SIGHUP, and returns the log lines of that reload. */
export async function reloaded(broker: BrokerProcess, file: (place: Place) => string) {
  broker.configure(file);
  return await broker.tryReload();
}

export async function reloadScenario(t: Deno.TestContext, provider: BrokerOptions): Promise<void> {
  const [http, amqpPort] = [freePort(), freePort()];
  const hasTables = provider.provider !== "memory";
  const channels = ["old: {type: append, filter: old/#}"];
  const routes: string[] = [];
  const file = (place: Place) =>
    configurationText(place, {
      ...provider,
      delayDeletions: false,
      snapshotDir: `${place.directory}/snapshots`,
      channels: channels.join("\n"),
      ingest: routes.length === 0 ? undefined : `routes: [${routes}]`,
      broker: `operations: {listen: {tcp: {address: "127.0.0.1:${http}"}}}\n` +
        (hasTables ? `amqp: {listen: {tcp: {address: "127.0.0.1:${amqpPort}"}}}` : ""),
    });
  await using broker = await BrokerProcess.start(file);
  const get = async (path: string) =>
    await (await fetch(`http://127.0.0.1:${http}/v1/operations/${path}`)).json();
  const durable = (clientId: string) =>
    WireClient.connected(broker.port, {
      clientId,
      cleanStart: false,
      properties: { sessionExpiry: 3_600 },
    });
  const restart = async () => {
    await (hasTables ? broker.kill() : broker.stop());
    await broker.startAgain();
  };
  const away = async (clientId: string, filter: string) => {
    const client = await durable(clientId);
    await subscribed(client, filter);
    await left(client);
  };
  const numbers = async (client: WireClient, count: number) =>
    (await takenAll(client, count)).map((got) => Number(text(got))).sort((a, b) => a - b);
  await away("away-since-start", "log/#");
  await restart();
  await away("away", "log/#");
  let sent = 0;
  const all = () => Array.from({ length: sent }, (_, n) => n);

  await t.step("subscribers get each publish once while a channel is added", async () => {
    using publisher = await WireClient.connected(broker.port);
    using live = await WireClient.connected(broker.port);
    using member = await durable("member");
    using viewer = await WireClient.connected(broker.port);
    await subscribed(live, "log/#");
    await subscribed(member, "$share/g/log/#");
    await published(publisher, "state/a", "kept", { retain: true });
    await subscribed(viewer, "state/#");
    await taken(viewer, "state/a", "kept");
    await published(publisher, "log/a", `${sent++}`);

    channels.push(
      "log: {type: append, filter: log/#, start: tail}",
      "state: {type: latest, filter: state/#}",
      "jobs: {type: queue, filter: jobs/#}",
    );
    let done = false;
    const reload = reloaded(broker, file).finally(() => done = true);
    while (!done && sent < 500) await published(publisher, "log/a", `${sent++}`);
    assert.doesNotMatch(await reload, /level=(WARN|ERROR)/);
    await published(publisher, "log/a", `${sent++}`);
    assert.deepEqual(await numbers(live, sent), all());
    assert.deepEqual(await numbers(member, sent), all());

    // The moved value is not repeated, since a newer message without the flag may have followed it.
    await published(publisher, "state/a", "newer");
    await taken(viewer, "state/a", "newer");
    await published(publisher, "jobs/1", "job");
    assert.deepEqual(Object.keys((await get("config")).channels), ["old", "log", "state", "jobs"]);
    assert.equal((await get("overview")).channels_total, 5);
  });

  if (hasTables) {
    await t.step("AMQP sees a new queue channel, and keeps its own queues", async () => {
      using client = await AmqpClient.connected(amqpPort);
      assert.deepEqual(await client.drain("jobs"), ["job"]);
      await client.declare("taken");
      await client.send(amqp.publish(1, "", "taken", "mine"));
      channels.push("taken: {type: queue, filter: taken/#}");
      assert.match(await reloaded(broker, file), /waits for a restart.* first=channels.taken$/m);
      channels.pop();
      assert.deepEqual(await client.drain("taken"), ["mine"]);
    });

    await t.step("a first ingest route, and then a route in front of it", async () => {
      using publisher = await WireClient.connected(broker.port);
      routes.push("{filter: m/#, table: first}");
      await reloaded(broker, file);
      await published(publisher, "m/1", '{"v":1}');
      routes.unshift("{filter: m/2, table: second, columns: {v: INTEGER}, index: [[v]]}");
      assert.doesNotMatch(await reloaded(broker, file), /level=(WARN|ERROR)/);
      await published(publisher, "m/2", '{"v":2}');
      assert.equal((await get("ingest/first")).rows.length, 2);
      assert.equal((await get("ingest/second?v=2")).rows.length, 1);
    });
  }

  await t.step("retention changes, though another key needs a restart", async () => {
    using publisher = await WireClient.connected(broker.port);
    for (let n = 0; n < 5; n++) await published(publisher, "old/a", "x".repeat(1_000));
    channels[0] = "old: {type: append, filter: old/#, retention_bytes: 2KiB, start: tail}";
    assert.match(await reloaded(broker, file), /keys=1 first=channels.old.start$/m);
    await broker.line(/retention removed records" channel=old by=size/);
  });

  await t.step("absent sessions get everything, also after a kill", async () => {
    await restart();
    for (const clientId of ["away", "away-since-start"]) {
      using client = await durable(clientId);
      assert.deepEqual(await numbers(client, sent), all());
    }
  });

  await t.step("a channel that is added again has its records and its type", async () => {
    const [, , state] = channels.splice(0, 4, channels[0]);
    broker.configure(file);
    await restart();
    channels.push("log: {type: latest, filter: log/#}", state);
    assert.match(await reloaded(broker, file), /nothing was reloaded.* append/);
    assert.deepEqual(Object.keys((await get("config")).channels), ["old"]);
    channels.splice(1, 1);
    await reloaded(broker, file);
    using viewer = await WireClient.connected(broker.port);
    await subscribed(viewer, "state/#");
    await taken(viewer, "state/a", "newer");
  });
}
