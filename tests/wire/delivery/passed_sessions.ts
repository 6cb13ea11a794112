/** Durable sessions that return after retention has deleted their records, on any provider. */
import assert from "node:assert/strict";
import { left, pinged, subscribed, taken, takenAll } from "../../support/clients.ts";
import { property, text } from "../../support/house.ts";
import type { ConnectOptions } from "../../support/mqtt_bytes.ts";
import { InProcessServer, MINUTE, rulesOf, type ServerOptions } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

export const CHANNELS = `
log: {type: append, retention_period: 1h, upgrade_qos: true}
new: {type: append, retention_period: 1h, start: tail}
kept: {type: append}
state: {type: latest, retention_period: 1h}`;
export const RESUMED = "retention passed a stored position; the session resumes at the floor";

/** Connects with a durable session, and returns what the CONNACK says of it. */
export async function connect(
  { port }: { port: number },
  clientId: string,
  { level = 5, properties }: ConnectOptions = {},
  reasonCode = 0,
) {
  const client = await WireClient.open(port, level);
  await client.connect({
    clientId,
    cleanStart: false,
    keepAlive: 0,
    properties: level === 5 ? { sessionExpiry: 86_400, ...properties } : undefined,
  });
  const connack = await client.expectConnack(reasonCode);
  const gaps = property(connack, "saguin-position-lost");
  return { client, present: connack.sessionPresent, gaps, [Symbol.dispose]: () => client.close() };
}

export async function subscribeAndLeave(
  broker: { port: number },
  id: string,
  ...filters: string[]
) {
  const { client } = await connect(broker, id);
  for (const filter of filters) await subscribed(client, filter);
  await left(client);
}

/** Lets time pass, and waits until the channels have these floors. */
export async function expire(
  { time, broker }: Pick<InProcessServer, "time" | "broker">,
  minutes: number,
  floors: Record<string, number>,
): Promise<void> {
  await time.leap(minutes * MINUTE);
  for (const [name, floor] of Object.entries(floors)) {
    await until("retention", async () => {
      // If a sweep was still running at the leap, the next one is six minutes away.
      await time.pass(5_000);
      return broker.providers.get("store")!.append(name).floor() === floor;
    });
  }
}

async function losses(server: InProcessServer, id: string): Promise<string[]> {
  const { readers } = await server.answer("position-lost");
  const own = readers.filter(({ reader }) => reader === `mqtt:${id}`);
  const logged = server.log.lines.filter(({ level, fields }) =>
    level === "warn" && fields.client === id && "floor" in fields
  );
  assert.deepEqual(logged.map(({ msg }) => msg), own.map(() => RESUMED));
  assert.ok(own.every(({ count, kind }) => count === 1 && kind === "session"));
  return own.map((row) =>
    `${row.channel} ${row.records_missed} ${row.reported ? "told" : "untold"}`
  )
    .sort();
}

async function gets(client: WireClient, ...payloads: string[]): Promise<void> {
  assert.deepEqual((await takenAll(client, payloads.length)).map(text).sort(), payloads);
}

export async function checkReturns(
  test: Deno.TestContext,
  storage: ServerOptions,
  restarts: boolean,
): Promise<void> {
  await using server = await InProcessServer.start({
    ...storage,
    channels: CHANNELS,
  });
  const returns: [string, ConnectOptions, string[]][] = [
    ["MQTT 5", {}, ["log", "new"]],
    ["MQTT 3.1.1", { level: 4 }, []],
    ["no problem information", { properties: { requestProblemInformation: 0 } }, ["log", "new"]],
    ["refused at first", {}, ["log", "new"]],
  ];
  for (const [id] of returns) {
    await subscribeAndLeave(server, id, "log/a", "new/a", "kept/a", "set");
  }
  const small = [[69, ["log", "new"]], [68, ["log"]], [40, []]] as const;
  for (const [size] of small) await subscribeAndLeave(server, `${size}`, "log/b", "new/b");
  await subscribeAndLeave(server, "spared", "log/quiet", "state/#");
  await server.publish(...["log/a", "log/b", "new/a", "new/b", "state/a"].map((to) => [to, "old"]));
  await server.publish(["kept/a", "1"], ["set", "2"]);
  if (restarts) await server.restart();
  await expire(server, 70, { log: 3, new: 3 });
  await server.publish(["log/a", "3"], ["new/a", "4"]);
  if (restarts) await server.restart();
  assert.equal((await server.problems("reader_passed")).length, 2);

  const rule = rulesOf(test);
  const rows = (missed: number, told: readonly string[]) =>
    ["log", "new"].map((name) => `${name} ${missed} ${told.includes(name) ? "told" : "untold"}`);
  await rule("a refused CONNECT reports nothing", async () => {
    const tiny = { properties: { maximumPacketSize: 8 } };
    using refused = await connect(server, "refused at first", tiny, 0x95);
    await refused.client.expectClose();
    assert.deepEqual(await losses(server, "refused at first"), []);
  });
  for (const [id, options, told] of returns) {
    await rule(`${id}: the session has all that is left`, async () => {
      using back = await connect(server, id, options);
      assert.deepEqual([back.present, back.gaps], [true, told]);
      await gets(back.client, "1", "2", "3", "4");
      await left(back.client);
      using again = await connect(server, id);
      assert.deepEqual([again.present, again.gaps], [true, []]);
      assert.deepEqual(await losses(server, id), rows(2, told));
    });
  }
  await rule("a small CONNACK has the names that fit", async () => {
    for (const [size, told] of small) {
      using back = await connect(server, `${size}`, { properties: { maximumPacketSize: size } });
      assert.deepEqual([back.present, back.gaps], [true, told]);
      await pinged(back.client);
      assert.deepEqual(await losses(server, `${size}`), rows(1, told));
    }
  });
  await rule("the records of others and an expired value are no gap", async () => {
    using back = await connect(server, "spared");
    assert.deepEqual([back.present, back.gaps], [true, []]);
    assert.deepEqual(await losses(server, "spared"), []);
  });
  await rule("the new positions are stored, and the subscriptions go on", async () => {
    await until("the problem to end", async () => {
      await server.time.pass(1_000);
      return (await server.problems("reader_passed")).length === 0;
    });
    await server.restart();
    using back = await connect(server, "MQTT 5");
    assert.deepEqual([back.present, back.gaps], [true, []]);
    await server.publish(["log/a", "5"], ["set", "6"]);
    await gets(back.client, "5", "6");
  });
}

export async function checkInFlight(storage: ServerOptions, restarts: boolean): Promise<void> {
  await using server = await InProcessServer.start({
    ...storage,
    channels: CHANNELS,
  });
  using before = await connect(server, "mixed");
  await subscribed(before.client, "log/1", 1);
  await subscribed(before.client, "log/2", 2);
  using plain = await connect(server, "plain");
  await subscribed(plain.client, "log/1", 1);
  await server.publish(["log/1", "a"], ["log/2", "b"]);
  await plain.client.expectPublish("log/1", "a");
  await left(plain.client);
  await server.time.leap(40 * MINUTE);
  await server.publish(["log/2", "c"], ["log/2", "d"], ["log/2", "e"]);
  const ids: Record<string, number> = {};
  for (const name of "abcde") {
    ids[name] = (await before.client.expectPublish(undefined, name)).packetId;
  }
  for (const name of "ce") {
    await before.client.pubrec(ids[name]);
    await before.client.expectPubrel(ids[name]);
  }
  await before.client.pubcomp(ids.e);
  await left(before.client);
  await expire(server, 30, { log: 3 });
  // The first start must leave the gap for the second to find.
  if (restarts) { for (const _ of [1, 2]) await server.restart(); }

  const gaps = restarts ? ["log"] : [];
  using back = await connect(server, "mixed");
  assert.deepEqual([back.present, back.gaps], [true, gaps]);
  const [released, resent] = restarts ? ["bc", "d"] : ["c", "abd"];
  for (const name of released) await back.client.expectPubrel(ids[name]);
  const again = await takenAll(back.client, resent.length);
  assert.deepEqual(
    again.map((each) => [text(each), each.packetId, each.dup]),
    [...resent].map((name) => [name, ids[name], true]),
  );
  for (const name of released) await back.client.pubcomp(ids[name]);
  await server.publish(["log/2", "f"]);
  await taken(back.client, "log/2", "f");
  await left(back.client);
  assert.deepEqual(await losses(server, "mixed"), restarts ? ["log 2 told"] : []);

  // The records that follow its delivery were not for this reader.
  await expire(server, 70, { log: 7 });
  using plainBack = await connect(server, "plain");
  assert.deepEqual([plainBack.present, plainBack.gaps], [true, gaps]);
  if (!restarts) await taken(plainBack.client, "log/1", "a");
  await server.publish(["log/1", "g"]);
  await taken(plainBack.client, "log/1", "g");

  await server.restart();
  using last = await connect(server, "mixed");
  assert.deepEqual([last.present, last.gaps], [true, []]);
  await taken(last.client, "log/1", "g");
}
