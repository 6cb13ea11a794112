/** Every kind of reader holds records in memory while they are removed, and must not send them. */
import assert from "node:assert/strict";
import { ScriptedPeer } from "../../bridge/peers.ts";
import { Receiver } from "../../bridge/receiver.ts";
import { left, pinged, subscribed, taken } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import {
  HOUR,
  InProcessServer,
  rulesOf,
  SECOND,
  type Sent,
  type ServerOptions,
} from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { encodeConnect } from "../../support/mqtt_bytes.ts";

export const REMOVALS = ["age", "size", "deletion"] as const;
const OLD = 12;

export async function checkRemoval(
  test: Deno.TestContext,
  removal: typeof REMOVALS[number],
  storage: ServerOptions,
): Promise<void> {
  using down = new ScriptedPeer();
  using refusing = new ScriptedPeer();
  using receiver = new Receiver();
  down.open = false;
  refusing.onPublish = () => 0x87;
  receiver.answer = () => 503;
  // A `latest` channel has no retention by size.
  const filters = removal === "size" ? ["log/own/#"] : ["log/own/#", "state/#"];
  const bridge = ({ port }: ScriptedPeer, filters: string[]) => ({
    peer: `tcp://127.0.0.1:${port}`,
    client_id: "gateway",
    retry_min: "10ms",
    retry_max: "50ms",
    receive_maximum: 4,
    topics: filters.map((filter) => ({
      direction: "out",
      filter,
      topic: filter.replace("#", "$$#"),
    })),
  });
  const bridges = {
    down: bridge(down, filters),
    refused: bridge(refusing, ["log/own/#"]),
    hook: receiver.webhook(filters),
  };
  const http = { port: freePort() };
  await using server = await InProcessServer.start({
    ...storage,
    broker: `http: {listen: {tcp: {address: "127.0.0.1:${http.port}"}}}`,
    channels: "log: {type: append, retention_period: 1h, retention_bytes: 16KiB}\n" +
      "state: {type: latest, retention_period: 1h}\njobs: {type: queue}",
    more: `bridges: ${JSON.stringify(bridges)}`,
  });
  using clients = new DisposableStack();
  const stalled = async (clientId: string, filter: string) => {
    const options = { clientId, keepAlive: 0, properties: { receiveMaximum: 1 } };
    const client = clients.use(await WireClient.connected(server.port, options));
    await subscribed(client, filter);
    return client;
  };
  const report = async (name: string) =>
    (await server.answer("bridges")).bridges.find((each) => each.name === name);
  /** The clock stands still while a record waits for its answer, so that none times out. */
  const inTime = (what: string, holds: () => unknown) =>
    until(what, async () => {
      const { bridges } = await server.answer("bridges");
      if (!bridges.some((each) => each.connected && each.in_flight > 0)) await server.time.pass(50);
      return holds();
    });
  const old = (topic: (n: number) => string) =>
    Array.from({ length: OLD }, (_, n): Sent => [topic(n), "old"]);

  const ofTail = await stalled("tail", "log/own/#");
  const ofGroup = await stalled("member", "$share/g/log/own/#");
  const ofChanges = await stalled("changes", "state/#");
  const ofOthers = await stalled("others", "log/quiet");
  const gateway = async (clientId: string) => {
    const client = clients.use(await WireClient.open(server.port, 4));
    const connect = encodeConnect({ level: 4, clientId, cleanStart: false, keepAlive: 0 });
    // A bridge sets the highest bit of the protocol level.
    connect[8] |= 0x80;
    await client.send(connect);
    return { client, ...await client.expectConnack() };
  };
  const absent = { owed: "log/own/#", spared: "log/quiet" };
  for (const [name, filter] of Object.entries(absent)) {
    const { client } = await gateway(name);
    await subscribed(client, filter);
    await left(client);
  }
  await server.publish(...old(() => "log/own/a"), ...old((n) => `state/own/${n}`));
  const page = async (query: string) =>
    (await fetch(`http://127.0.0.1:${http.port}/v1/channels/log/records?${query}`)).json();
  const { next: cursor } = await page("from=0&limit=1");
  const ofScan = await stalled("scan", "state/#");
  const inFlight = new Map<WireClient, number>();
  for (const client of [ofTail, ofGroup, ofChanges, ofScan]) {
    inFlight.set(client, (await client.expectPublish(undefined, "old")).packetId!);
  }
  await inTime("a parked topic", async () => (await report("refused")).parked_records === OLD);
  await inTime("a failed request", () => receiver.posts.length > 0);

  const log = server.broker.channels.find((each) => each.kind === "append" && each.name === "log");
  assert.ok(log?.kind === "append");
  const isTrimmed = () => log.store.floor() === log.store.next();
  if (removal === "deletion") await server.answer("data?topic=%2B/own/%23", "DELETE");
  else {
    if (removal === "size") await server.publish(["log/other", "x".repeat(20_000)]);
    await server.time.leap(removal === "age" ? HOUR + SECOND : SECOND);
    await until("retention", isTrimmed);
  }
  await server.publish(["log/own/a", "new"], ["state/own/new", "new"], ["log/quiet", "new"]);

  const rule = rulesOf(test);
  const lost = (count: number) => removal === "deletion" ? 0 : count;
  const missed = async (reader: string) =>
    (await server.answer("position-lost")).readers.find((each) => each.reader === reader)
      ?.records_missed ?? 0;
  const goesOn = async (client: WireClient) => {
    await client.puback(inFlight.get(client)!);
    await taken(client, undefined, "new");
  };
  await rule("a stalled subscriber", async () => {
    await goesOn(ofTail);
    assert.equal(await missed("mqtt:tail"), lost(log.store.floor() - 2));
  });
  await rule("a subscriber of other topics loses nothing", async () => {
    await taken(ofOthers, "log/quiet", "new");
    assert.equal(await missed("mqtt:others"), 0);
  });
  await rule(
    "returning gateways keep their sessions, and only the one that was owed has a loss",
    async () => {
      for (const name in absent) {
        const { client, sessionPresent } = await gateway(name);
        assert.ok(sessionPresent);
        await taken(client, undefined, "new");
      }
      assert.equal(await missed("mqtt:owed"), lost(log.store.floor() - 1));
      assert.equal(await missed("mqtt:spared"), 0);
    },
  );
  await rule("a consumer group", async () => {
    await goesOn(ofGroup);
    assert.equal(await missed("group:g/log/own/#") >= OLD - 1, removal !== "deletion");
  });
  if (removal !== "size") {
    await rule("the waiting changes of a latest channel", () => goesOn(ofChanges));
    await rule("the current values for a new subscriber", () => goesOn(ofScan));
  }
  await rule("an HTTP read", async () => {
    const { records: rows, error } = await page(`from=${cursor}`);
    if (removal !== "deletion") assert.equal(error, "below-floor");
    else assert.deepEqual(rows.map(({ payload }) => payload), ["new", "new"]);
  });
  const heard = (peer: ScriptedPeer) => peer.all("publish").map(({ payload }) => String(payload));
  await rule("a bridge whose link was down", async () => {
    down.open = true;
    await inTime("the backlog", async () => (await report("down")).lag_records === 0);
    assert.deepEqual(new Set(heard(down)), new Set(["new"]));
    assert.equal((await report("down")).unsent.retention, lost(OLD));
  });
  await rule("a parked topic", async () => {
    // A retry that began before the removal is in flight, so the peer goes on refusing old records.
    refusing.onPublish = ({ payload }) => String(payload) === "new" ? 0 : 0x87;
    await inTime("the backlog", async () => {
      await server.act("retry-parked", { bridge: "refused" });
      return (await report("refused")).lag_records === 0;
    });
    assert.equal((await report("refused")).unsent.retention, lost(OLD));
  });
  await rule("a webhook whose receiver was down", async () => {
    receiver.answer = ({ records }) =>
      records.every(({ payload }) => payload === "new") ? 204 : 503;
    await inTime("the backlog", async () => (await report("hook")).lag_records === 0);
    assert.equal(new Set(receiver.accepted.map(({ topic }) => topic)).size, filters.length);
    assert.equal((await report("hook")).unsent.retention, lost(OLD));
  });
  if (removal !== "deletion") return;
  await rule("a queue's worker after a purge", async () => {
    await server.publish(...old(() => "jobs/a"));
    const busy = await stalled("busy", "$saguin/queue/jobs");
    await busy.expectPublish(undefined, "old");
    await pinged(busy);
    assert.equal(await server.act("purge-jobs", { queue: "jobs", all: true }), 200);
    await server.publish(["jobs/a", "new"]);
    await taken(await stalled("idle", "$saguin/queue/jobs"), undefined, "new");
  });
}
