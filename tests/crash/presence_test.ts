/** The order of presence events and the truth of its states, through kills and storage that is full. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { EVENTS, type Heard, retainedStates, STATES, Watcher } from "../broker/presence/watcher.ts";
import { BrokerProcess, configurationText, runToEnd } from "../support/broker_process.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { encodeDisconnect } from "../support/mqtt_bytes.ts";
import { seeded } from "../support/random.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { until } from "../support/wait.ts";
import { ConnectionEnded, WireClient } from "../support/wire.ts";

const VISITS = 'visits: {type: append, filter: "$SYS/brokers/#"}';

/** What a client does. Steps of different clients, and `hasty` ones, wait for nothing. */
const step = fc.record({
  client: fc.nat(2),
  does: fc.constantFrom("connect", "connect", "hasty", "undone", "refused", "leave", "drop"),
  durable: fc.boolean(),
  will: fc.boolean(),
});
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

/** Runs the steps of one client id. Each CONNECT has a Keep Alive of its own, which events show. */
class Device {
  readonly sockets: WireClient[] = [];
  #numbered = 1_000;

  constructor(readonly clientId: string, private readonly port: number) {}

  async run({ does, durable, will }: Omit<Step, "client">): Promise<number> {
    const last = this.sockets.at(-1);
    if (does === "leave" || does === "drop") {
      // The broker may have closed the socket for a takeover.
      if (does === "leave") await last?.send(encodeDisconnect()).catch(() => {});
      last?.close();
      return 0;
    }
    const socket = await WireClient.open(this.port);
    this.sockets.push(socket);
    const topic = does === "refused" ? "$saguin/none" : "wills";
    await socket.connect({
      clientId: this.clientId,
      keepAlive: ++this.#numbered,
      cleanStart: !durable,
      will: will || does === "refused"
        ? { topic, payload: "gone", qos: 1, retain: true }
        : undefined,
      properties: {
        sessionExpiry: durable ? 600 : 0,
        ...does === "undone" && { maximumPacketSize: 2 },
      },
    });
    if (does === "connect") await socket.expectConnack();
    else if (does !== "hasty") {
      await assert.rejects(async () => {
        for (;;) assert.notEqual((await socket.expect("connack")).reasonCode, 0);
      }, ConnectionEnded);
    }
    return this.#numbered;
  }
}

/** Asserts that the events alternate, that each end names its beginning, and that states follow. */
function assertOrder(watcher: Watcher, clientId: string): void {
  const all = watcher.heard.filter(({ body }) => body.clientid === clientId);
  const events = all.filter(({ body }) => body.status === undefined).map(({ body }) => body);
  const shown = JSON.stringify(events.map((each) => each.reason ?? each.keepalive));
  for (const [i, event] of events.entries()) {
    assert.equal("reason" in event, i % 2 === 1, shown);
    if (i % 2 === 1) assert.equal(event.connected_at, events[i - 1].connected_at, shown);
  }
  let at = 0;
  for (const { body: { status, node: _, ...state } } of all) {
    if (status === undefined) continue;
    at = events.findIndex((event, i) => i >= at && JSON.stringify(event) === JSON.stringify(state));
    assert.ok(at >= 0, `a state goes back, or has no event: ${JSON.stringify(state)} in ${shown}`);
  }
}

Deno.test("H4.10 H4.11 events alternate and states are true, whatever clients do and whenever the kill comes", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { broker: "presence: true", channels: VISITS, logLevel: "error" })
  );
  let run = 0;
  const bursts = fc.array(step, { minLength: 20, maxLength: 60 });
  const property = fc.asyncProperty(bursts, bursts, async (before, after) => {
    const devices = [0, 1, 2].map((i) => new Device(`d${run}-${i}`, broker.port));
    const play = (steps: Step[]) =>
      Promise.all(devices.map(async (device, i) => {
        for (const each of steps) if (each.client === i) await device.run(each);
      }));
    try {
      await play(before);
      // Every second run is killed, while events and states are still being written.
      if (run++ % 2 === 0) {
        await broker.kill();
        await broker.startAgain();
        const states = await retainedStates(broker.port);
        for (const { clientId } of devices) assert.notEqual(states[clientId], "online");
      }
      using watcher = await Watcher.at(broker.port);
      await play(after);
      for (const device of devices) {
        const { clientId } = device;
        const number = await device.run({ does: "connect", durable: false, will: false });
        const isLast = ({ keepalive }: Heard["body"]) => keepalive === number;
        const { body } = await watcher.first(`${EVENTS}${clientId}/connected`, isLast);
        await watcher.first(STATES + clientId, isLast);
        assert.equal((await retainedStates(broker.port))[clientId], "online");
        await device.run({ does: "drop", durable: false, will: false });
        const isItsEnd = ({ reason, connected_at }: Heard["body"]) =>
          reason === "tcp_closed" && connected_at === body.connected_at;
        const end = await watcher.expectState(clientId, "offline");
        await watcher.first(
          `${EVENTS}${clientId}/disconnected`,
          (each) => isItsEnd(each) && each.ts === end.body.ts,
        );
        assertOrder(watcher, clientId);
      }
    } finally {
      for (const socket of devices.flatMap(({ sockets }) => sockets)) socket.close();
    }
  });
  const seed = seeded("presence").below(2 ** 31);
  await fc.assert(property, { seed, numRuns: 8 * CAMPAIGN, endOnFailure: true });
});

Deno.test("H4.11 the state is right after a stop, a start without presence, and under another node", async () => {
  const configured = (presence: string) => (place: BrokerProcess["place"]) =>
    configurationText(place, { broker: `presence: ${presence}`, channels: VISITS });
  await using broker = await BrokerProcess.start(configured("true"));
  const online = async (clientId: string) => {
    const client = await WireClient.connected(broker.port, { clientId });
    await until(
      "the state",
      async () => (await retainedStates(broker.port))[clientId] === "online",
    );
    return client;
  };
  using _stopped = await online("stopped");
  assert.equal((await broker.stop()).code, 0);
  await broker.startAgain();
  using _killed = await online("killed");
  await broker.kill();
  broker.configure(configured("false"));
  await broker.startAgain();
  assert.deepEqual(await retainedStates(broker.port), {});
  await broker.stop();
  const checked = await runToEnd(["--check-storage", broker.database]);
  assert.equal(checked.code, 0, checked.stdout + checked.stderr);

  broker.configure(configured("{node: other}"));
  await broker.startAgain();
  const { stopped, killed } = await retainedStates(broker.port);
  assert.deepEqual([stopped, killed], ["offline", "offline"]);
  using _again = await online("killed");
  using watcher = await Watcher.at(broker.port);
  await watcher.expectEvents("killed", ["connected", "internal_error", "connected"]);
  await watcher.expectEvents("stopped", ["connected", "kicked"]);
  await watcher.first(`${EVENTS}killed/disconnected`);
  await watcher.first("$SYS/brokers/other/clients/killed/connected");
});

Deno.test("H4.12 a full disk refuses no connect, and its events follow in order when there is room", async () => {
  await using disk = await SmallDisk.mount("12m");
  await using broker = await BrokerProcess.start(
    (place) =>
      configurationText(
        { ...place, database: `${disk.path}/broker.db` },
        { broker: "presence: true", channels: `${VISITS}\nplant: {type: append}` },
      ),
    undefined,
    () => disk.command(),
  );
  using watcher = await Watcher.at(broker.port);
  using first = await WireClient.connected(broker.port, { clientId: "pump" });
  await watcher.expectState("pump", "online");
  disk.fill();
  await until("a refused publish", async () => {
    await first.publish({ topic: "plant/a", payload: "x".repeat(20_000), qos: 1, packetId: 1 });
    return (await first.expect("puback")).reasonCode !== 0;
  });
  await first.disconnect();
  let visits = 1;
  await until("presence to wait", async () => {
    await (await WireClient.connected(broker.port, { clientId: "pump" })).disconnect();
    return ++visits > 5 && broker.lines.some((line) => line.includes("presence waits for its"));
  });
  using _last = await WireClient.connected(broker.port, { clientId: "pump" });
  disk.empty();
  const pairs = Array.from({ length: visits }, () => ["connected", "normal"]).flat();
  await watcher.expectEvents("pump", [...pairs, "connected"]);
  await until("the state", async () => (await retainedStates(broker.port)).pump === "online");
  assertOrder(watcher, "pump");
});

Deno.test("H4.12 a channel at its max_bytes loses events, and the states stay true", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      provider: "memory",
      broker: "presence: true",
      limits: "max_message_size: 1KiB\nmax_header_bytes: 256",
      channels: VISITS.replace("}", ", max_bytes: 4KiB}"),
    })
  );
  using watcher = await Watcher.at(broker.port);
  for (let i = 0; i < 20; i++) {
    using _client = await WireClient.connected(broker.port, { clientId: `c${i}` });
    await watcher.expectState(`c${i}`, "online");
  }
  await watcher.expectState("c19", "offline");
  await broker.line(/presence events were dropped/);
  assert.deepEqual(watcher.events("c19"), []);
});

Deno.test("H4.12 a channel gets an event once, however often a table on a full disk refuses it", async () => {
  await using disk = await SmallDisk.mount("12m");
  await using broker = await BrokerProcess.start(
    (place) =>
      configurationText(place, {
        broker: "presence: true",
        otherProviders: () => `small: {type: sqlite, file_path: ${disk.path}/tables.db}`,
        channels: VISITS,
        ingest: 'storage: small\nroutes: [{filter: "$SYS/brokers/#", table: visits}, "fill:fill"]',
      }),
    undefined,
    () => disk.command(),
  );
  using watcher = await Watcher.at(broker.port);
  using filler = await WireClient.connected(broker.port, { clientId: "filler" });
  await watcher.expectState("filler", "online");
  disk.fill();
  await until("a refused publish", async () => {
    await filler.publish({ topic: "fill", payload: "x".repeat(20_000), qos: 1, packetId: 1 });
    return (await filler.expect("puback")).reasonCode !== 0;
  });
  let visits = 0;
  await until("presence to wait", async () => {
    await (await WireClient.connected(broker.port, { clientId: "pump" })).disconnect();
    return ++visits > 0 && broker.lines.some((line) => line.includes("presence waits for its"));
  });
  using _last = await WireClient.connected(broker.port, { clientId: "pump", keepAlive: 777 });
  disk.empty();
  await watcher.first(`${EVENTS}pump/connected`, ({ keepalive }) => keepalive === 777);
  const pairs = Array.from({ length: visits }, () => ["connected", "normal"]).flat();
  assert.deepEqual(watcher.events("pump"), [...pairs, "connected"]);
});

Deno.test("H4.12 a provider at its max_bytes shows no wrong state, and the right one when there is room", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      provider: "memory",
      providerKeys: "max_bytes: 64KiB",
      broker: "presence: true",
      limits: "max_message_size: 1KiB\nmax_header_bytes: 256",
    })
  );
  using watcher = await Watcher.at(broker.port);
  using pump = await WireClient.connected(broker.port, { clientId: "pump" });
  using filler = await WireClient.connected(broker.port, { clientId: "filler" });
  for (const id of ["pump", "filler"]) await watcher.expectState(id, "online");
  const retain = async (level: number, payload: string) => {
    await filler.publish({ topic: `fill/${level}`, payload, qos: 1, packetId: 1, retain: true });
    return (await filler.expect("puback")).reasonCode === 0;
  };
  let filled = 0;
  for (const size of [500, 1]) while (await retain(filled, "x".repeat(size))) filled++;
  // The state of this end is larger than the one that it replaces, because it has a detail.
  await pump.send(Uint8Array.of(0, 0));
  await watcher.expectEvents("pump", ["connected", "internal_error"]);
  await broker.line(/presence waits for its storage/);
  await until(
    "the old state to go",
    async () => (await retainedStates(broker.port)).pump !== "online",
  );
  while (filled > 0) assert.ok(await retain(--filled, ""));
  await watcher.expectState("pump", "offline");
});
