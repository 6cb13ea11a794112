/** What presence publishes, who may read it, and what can take its events. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import * as fc from "fast-check";
import { topicLevelOf } from "../../../src/broker/topic_level.ts";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { ADDRESSED, inSeconds, withSecret } from "../../auth/jwt/issuer.ts";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  runToEnd,
  temporaryPlace,
} from "../../support/broker_process.ts";
import { openDatabase } from "../../support/database.ts";
import { PRESENCE_CATALOGUE } from "../../operations/catalogue.ts";
import { basic } from "../../support/http.ts";
import { Metrics } from "../../support/metrics.ts";
import { packet, text, two } from "../../support/mqtt_pieces.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { EVENTS, retainedStates, STATES, Watcher } from "./watcher.ts";

const DURABLE = { cleanStart: false, properties: { sessionExpiry: 600 } };

function start(options: BrokerOptions): Promise<BrokerProcess> {
  return BrokerProcess.start((place) => configurationText(place, options));
}

async function reload(broker: BrokerProcess, options: BrokerOptions): Promise<void> {
  const reloads = () => broker.lines.filter((line) => line.includes('msg="reloaded;')).length;
  const before = reloads();
  broker.configure((place) => configurationText(place, options));
  broker.signal("SIGHUP");
  await until("the reload", () => reloads() > before);
}

Deno.test("presence with its defaults", async (t) => {
  const [operations, amqpPort] = [freePort(), freePort()];
  await using broker = await BrokerProcess.start((place) => {
    const operators = `${place.directory}/operators`;
    Deno.writeTextFileSync(operators, `ada:${cheapHash("secret")}:all\n`, { mode: 0o600 });
    return configurationText(place, {
      limits: "max_client_id_length: 2000",
      broker: `presence: true
amqp: {listen: {tcp: {address: "127.0.0.1:${amqpPort}"}}}
operations:
  actions: true
  password_file: ${operators}
  listen: {tcp: {address: "127.0.0.1:${operations}"}}`,
    });
  });
  const login = basic("ada", "secret");
  const { port } = broker;
  using watcher = await Watcher.at(port);
  const act = async (action: string, body: object) => {
    const answer = await fetch(`http://127.0.0.1:${operations}/v1/actions/${action}`, {
      method: "POST",
      headers: { ...login, "Content-Type": "application/json" },
      body: JSON.stringify(body),
    });
    await answer.body?.cancel();
    return answer.status;
  };

  await t.step(
    "the events have EMQX's topics and fields, and the state is retained",
    async () => {
      const before = Date.now();
      using pump = await WireClient.connected(port, {
        clientId: "pump",
        keepAlive: 40,
        ...DURABLE,
      });
      const { body, qos, retain } = await watcher.first(`${EVENTS}pump/connected`);
      const at = Number(body.connected_at);
      assert.ok(at >= before - 1_000 && at <= Date.now() + 1_000);
      const common = {
        clientid: "pump",
        username: "undefined",
        ipaddress: "127.0.0.1",
        sockport: port,
        protocol: "mqtt",
        proto_name: "MQTT",
        proto_ver: 5,
        connected_at: at,
      };
      const connected = {
        ...common,
        keepalive: 40,
        clean_start: false,
        expiry_interval: 600,
        ts: at,
      };
      assert.deepEqual([body, qos, retain], [connected, 1, false]);
      const state = await watcher.expectState("pump", "online");
      assert.deepEqual(state.body, { status: "online", node: "test", ...connected });
      assert.equal((await retainedStates(port)).pump, "online");
      await pump.disconnect();
      const { body: end } = await watcher.first(`${EVENTS}pump/disconnected`);
      assert.deepEqual(end, { ...common, reason: "normal", disconnected_at: end.ts, ts: end.ts });
      await watcher.expectState("pump", "offline");
      assert.equal((await retainedStates(port)).pump, "offline");
      using legacy = await WireClient.open(port, 4);
      await legacy.send(packet(0x10, text("MQIsdp"), [3, 2], two(0), text("old")));
      const { body: old } = await watcher.first(`${EVENTS}old/connected`);
      assert.deepEqual([old.proto_name, old.proto_ver], ["MQIsdp", 3]);
    },
  );

  await t.step(
    "each end has its reason, and a CONNECT that fails changes nothing",
    async () => {
      using _silent = await WireClient.connected(port, { clientId: "silent", keepAlive: 1 });
      const connect = (options = {}) => WireClient.connected(port, { clientId: "a", ...options });
      using _first = await connect(DURABLE);
      using _second = await connect(DURABLE);
      using _third = await connect();
      // This CONNECT gets the session, and gives it back because no CONNACK fits.
      using undone = await WireClient.open(port);
      await undone.connect({ clientId: "a", properties: { maximumPacketSize: 2 } });
      await undone.expectClose();
      using refused = await WireClient.open(port);
      await refused.connect({ clientId: "a", will: { topic: "$saguin/x", payload: "" } });
      await refused.expectConnack(0x90);
      assert.equal(await act("disconnect", { client_id: "a" }), 200);
      using broken = await connect();
      await broken.send(Uint8Array.of(0, 0));
      await broken.expectClose(0x81);
      (await connect()).close();
      const reasons = ["takenover", "discarded", "kicked", "internal_error", "tcp_closed"];
      await watcher.expectEvents("a", reasons.flatMap((reason) => ["connected", reason]));
      await watcher.expectEvents("silent", ["connected", "keepalive_timeout"]);
    },
  );

  await t.step("every client id has one topic level of its own", async () => {
    const long = "x".repeat(1_500);
    const levels = {
      "a/b+c#d%e ü": "a%2Fb%2Bc%23d%25e ü",
      "__dlq": "%5F_dlq",
      [long]: `%sha256-${createHash("sha256").update(long).digest("hex")}`,
    };
    for (const [clientId, level] of Object.entries(levels)) {
      using _client = await WireClient.connected(port, { clientId });
      assert.equal((await watcher.first(`${EVENTS}${level}/connected`)).body.clientid, clientId);
      await watcher.expectState(level, "online");
    }
    using nameless = await WireClient.open(port);
    await nameless.connect({ clientId: "" });
    const { assignedClientId } = (await nameless.expectConnack()).properties;
    await watcher.first(`${EVENTS}${assignedClientId}/connected`);
    const ids = fc.string({ unit: fc.constantFrom(..."/+#%25F_dlqü") });
    await fc.assert(
      fc.property(ids, (id) => {
        assert.doesNotMatch(topicLevelOf(id), /[/+#]/);
        assert.equal(decodeURIComponent(topicLevelOf(id)), id);
      }),
      { seed: 1 },
    );
  });

  await t.step("nobody else publishes there, and # does not match", async () => {
    using everything = await Watcher.at(port, "#");
    const will = { topic: `${STATES}pump`, payload: "{}", retain: true };
    using client = await WireClient.connected(port, { clientId: "writer", will });
    for (const topic of [`${STATES}pump`, `${EVENTS}pump/connected`]) {
      for (const payload of ["", '{"status":"online"}']) {
        await client.publish({ topic, payload, qos: 1, packetId: 1, retain: true });
        await client.expectPuback(1, 0x87);
        assert.notEqual(await act("publish", { topic, payload, retain: true }), 200);
      }
    }
    await watcher.expectState("writer", "online");
    await client.publish({ topic: "end", payload: "{}" });
    await everything.first("end");
    assert.equal(everything.heard.length, 1);
    client.close();
    await watcher.expectState("writer", "offline");
    assert.equal((await retainedStates(port)).pump, "offline");
  });

  await t.step("a durable session and a shared subscription get the events", async () => {
    const filter = "$SYS/brokers/+/clients/visitor/+";
    (await Watcher.at(port, filter, { clientId: "away", ...DURABLE }))[Symbol.dispose]();
    await watcher.expectState("away", "offline");
    using member = await Watcher.at(port, `$share/g/${filter}`);
    await (await WireClient.connected(port, { clientId: "visitor" })).disconnect();
    await member.expectEvents("visitor", ["connected", "normal"]);
    using back = await Watcher.at(port, filter, { clientId: "away", ...DURABLE });
    await back.expectEvents("visitor", ["connected", "normal"]);
  });

  await t.step("AMQP connections are reported apart from MQTT clients", async () => {
    using socket = await Deno.connect({ hostname: "127.0.0.1", port: amqpPort });
    await socket.write(amqp.join(amqp.HEADER, amqp.startOk(), amqp.tuneOk(0, 0, 30), amqp.open()));
    const id = `127.0.0.1:${socket.localAddr.port} -> tcp`;
    const topic = `$SYS/brokers/test/gateway/amqp/clients/${id}`;
    const { body } = await watcher.first(`${topic}/connected`);
    assert.deepEqual(
      [body.protocol, body.sockport, body.vhost, body.keepalive],
      ["amqp", amqpPort, "/", 30],
    );
    await watcher.first(`$SYS/presence/amqp/${id}`, ({ status }) => status === "online");
    await socket.write(amqp.close());
    await watcher.expectEvents(id, ["connected", "normal"]);
  });

  await t.step("forgetting a session removes its state, and metrics count", async () => {
    for (const id of ["pump", "visitor"]) {
      assert.equal(await act("forget-session", { client_id: id }), 200);
      await watcher.expectState(id, "removed");
      assert.equal((await retainedStates(port))[id], undefined);
    }
    const scraped =
      await (await fetch(`http://127.0.0.1:${operations}/metrics`, { headers: login })).text();
    const metrics = Metrics.parse(scraped);
    assert.ok(metrics.get("saguin_presence_events_total", { event: "disconnected" })! > 10);
    assert.ok(metrics.get("saguin_presence_clients", { status: "offline" })! > 5);
    for (const [name, type] of PRESENCE_CATALOGUE) {
      assert.equal(metrics.families.get(name)?.type, type);
    }
    assert.equal(metrics.sum("saguin_presence_events_dropped_total"), 0);
  });

  await t.step("presence is neither in the page's topics nor unmatched", async () => {
    const read = async (path: string) =>
      await (await fetch(`http://127.0.0.1:${operations}${path}`, { headers: login })).text();
    const topics = await read("/v1/operations/topics");
    assert.match(topics, /"end"/);
    assert.doesNotMatch(topics, /SYS/);
    // The broker's first client came and went before anybody had subscribed.
    assert.equal(Metrics.parse(await read("/metrics")).sum("saguin_broadcast_unmatched_total"), 0);
  });
});

Deno.test("a reload switches presence, and offline states are bounded", async () => {
  const options = (presence: string, more = "") =>
    ({
      provider: "memory",
      mqtt: "sys_interval: 1h",
      // The last reload shortens a retention, which would otherwise wait for a day.
      delayDeletions: false,
      broker: `presence: ${presence}\n${more}`,
    }) as const;
  await using broker = await start({ ...options("false"), broker: undefined });
  const { port } = broker;
  using watcher = await Watcher.at(port, "$SYS/+/+/+/#", { clientId: "watcher" });
  using states = await Watcher.at(port, `${STATES}+`, { clientId: "states" });
  using stays = await WireClient.connected(port, { clientId: "stays" });
  using leaves = await WireClient.connected(port, { clientId: "leaves" });
  await reload(broker, options("true"));
  for (const id of ["watcher", "states", "stays", "leaves"]) await states.expectState(id, "online");
  await reload(broker, options("false"));
  for (const id of ["watcher", "states", "stays", "leaves"]) {
    await states.expectState(id, "removed");
  }
  assert.deepEqual(await retainedStates(port), {});
  await leaves.disconnect();
  await reload(broker, options("{max_offline: 3}"));
  await watcher.expectEvents("leaves", ["connected", "internal_error"]);
  await states.expectState("stays", "online");
  await watcher.expectEvents("stays", ["connected"]);

  // Assigned ids make room first, and then the clients that have been away longest.
  for (let i = 0; i < 10; i++) {
    await (await WireClient.connected(port, { clientId: "" })).disconnect();
  }
  await (await WireClient.connected(port, { clientId: "r0" })).disconnect();
  await states.expectState("r0", "offline");
  await states.expectState("leaves", "offline");
  for (const clientId of ["r1", "r2", "r3"]) {
    await (await WireClient.connected(port, { clientId })).disconnect();
  }
  await states.expectState("r3", "offline");
  await until("the older states to be removed", () => {
    const last = new Map(states.heard.map(({ topic, body }) => [topic, body.status]));
    return [...last.values()].filter((status) => status !== undefined).length === 6;
  });
  const { reader: _, ...kept } = await retainedStates(port);
  const online = { watcher: "online", states: "online", stays: "online" };
  assert.deepEqual(kept, { ...online, r1: "offline", r2: "offline", r3: "offline" });

  await reload(broker, options("{offline_expiry: 1s}", "retained: {retention_period: 2s}"));
  await states.expectState("r3", "removed");
  // The retention period removes a retained message that is younger than the online states.
  await stays.publish({ topic: "plain", payload: "1", retain: true });
  await broker.line(/retention removed records/);
  await until("the online state", async () => (await retainedStates(port)).stays === "online");
  assert.doesNotMatch(broker.lines.join("\n"), /waits for a restart/);
});

Deno.test("a channel, a table and a bridge take the events, and the ACL guards them", async () => {
  await using peer = await start({ provider: "memory" });
  using central = await Watcher.at(peer.port, "site/#");
  await using broker = await BrokerProcess.start((place) => {
    Deno.writeTextFileSync(
      `${place.directory}/acl.yaml`,
      `roles:
  all: [{topic: "#", allow: [read, write]}]
  history: [{channel: visits, allow: [read]}, {topic: "$SYS/presence/#", allow: [read]}]
anonymous: [all, history]
`,
    );
    return configurationText(place, {
      broker: "presence: {}",
      mqtt: `acl_file: ${place.directory}/acl.yaml\nallow_anonymous: true`,
      channels: 'visits: {type: append, filter: "$SYS/brokers/+/clients/#"}',
      ingest: 'routes: [{filter: "$SYS/brokers/#", table: comings}]',
    }) + `bridges:
  up:
    peer: tcp://127.0.0.1:${peer.port}
    client_id: site
    topics:
      - {direction: out, filter: "$SYS/brokers/+/clients/#", topic: "site/events/$#"}
      - {direction: out, filter: "$SYS/presence/clients/+", topic: "site/state/$1"}
`;
  });
  await (await WireClient.connected(broker.port, { clientId: "pump" })).disconnect();
  await central.expectEvents("pump", ["connected", "normal"]);
  await central.first("site/state/pump", ({ status }) => status === "offline");
  using late = await Watcher.at(broker.port, `${EVENTS}#`, { clientId: "late" });
  await late.expectEvents("pump", ["connected", "normal"]);
  {
    using database = openDatabase(broker.database);
    const rows = database.prepare(
      "SELECT _topic AS topic FROM comings WHERE _topic LIKE '%/pump/%'",
    ).all();
    const topics = [`${EVENTS}pump/connected`, `${EVENTS}pump/disconnected`];
    assert.deepEqual(rows.map(({ topic }) => topic).sort(), topics);
  }

  const routed = await runToEnd(["--route", broker.configurationPath, `${EVENTS}pump/connected`]);
  assert.match(routed.stdout, /visits[^]*comings/, routed.stderr);

  const acl = `${broker.directory}/acl.yaml`;
  Deno.writeTextFileSync(acl, Deno.readTextFileSync(acl).replace("all, history", "all"));
  await central.first("site/state/late", ({ status }) => status === "online");
  await broker.stop();
  await broker.startAgain();
  // The bridge has sent the events of the stop, or has kept them.
  await central.first("site/state/late", ({ reason }) => reason === "kicked");
  using client = await WireClient.connected(broker.port, { clientId: "curious" });
  const filters = ["$SYS/#", `${EVENTS}#`, `${STATES}+`, `$share/g/${STATES}+`];
  await client.subscribe({ packetId: 1, subscriptions: filters.map((filter) => ({ filter })) });
  await client.expectSuback(1, filters.map(() => 0x87));
});

Deno.test("--check-config says which filters under $SYS can be stored", async () => {
  const place = temporaryPlace();
  const said = async (filter: string, broker?: string) => {
    const file = `${place.directory}/saguin.yaml`;
    const channels = `visits: {type: append, filter: "${filter}"}`;
    Deno.writeTextFileSync(file, configurationText(place, { broker, channels }));
    const { stdout, stderr } = await runToEnd(["--check-config", file]);
    return stdout + stderr;
  };
  assert.match(await said("$SYS/brokers/#"), /which are off; write broker.presence/);
  assert.match(await said("$SYS/#", "presence: true"), /begin it with \$SYS\/brokers\//);
  Deno.removeSync(place.directory, { recursive: true });
});

Deno.test("a login by token is reported by its name alone, and its expiry as not_authorized", async () => {
  const [secret, amqpPort] = ["s".repeat(40), freePort()];
  await using broker = await start({
    broker: `presence: true
auth: {jwt: {secret: ${secret}, ${ADDRESSED}}}
amqp: {listen: {tcp: {address: "127.0.0.1:${amqpPort}"}}}`,
  });
  const login = (sub: string, seconds: number) =>
    withSecret(secret, { sub, exp: inSeconds(seconds) });
  using watcher = await Watcher.at(broker.port, "$SYS/brokers/#", {
    userName: "watcher",
    password: login("watcher", 3_600),
  });
  using sockets = new DisposableStack();
  const reported = (event: string) =>
    new Map(
      watcher.heard.filter(({ topic, body }) =>
        topic.endsWith(event) && body.username !== "watcher"
      )
        .map(({ body }) => [body.protocol, `${body.username} ${body.reason}`]),
    );
  // A token may run out before a slow machine has checked it, and then another one is tried.
  await until(
    "both connects",
    async () => {
      if (reported("/connected").size === 2) return true;
      const password = login("pump", 2);
      await sockets.use(await WireClient.open(broker.port)).connect({ userName: "pump", password });
      const socket = sockets.use(await Deno.connect({ hostname: "127.0.0.1", port: amqpPort }));
      const startOk = amqp.startOk({ user: "pump", password });
      await socket.write(amqp.join(amqp.HEADER, startOk, amqp.tuneOk(), amqp.open()));
    },
    undefined,
    500,
  );
  await until("both ends", () => reported("/disconnected").size === 2);
  assert.deepEqual([...reported("/disconnected").values()], Array(2).fill("pump not_authorized"));
});
