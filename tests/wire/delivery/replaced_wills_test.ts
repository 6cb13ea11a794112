/** The Will of a connection whose device is back under another client id. */
import assert from "node:assert/strict";
import { cheapHash } from "../../auth/cheap_hash.ts";
import {
  left,
  nothingBeforeMarker,
  pinged,
  published,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { InProcessServer, SECOND, type ServerOptions } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

const TOPIC = "status/hall";
const LATE = "a Will counts as late because its client is back under another id";
const INGEST =
  "routes: [{filter: status/#, table: status, columns: {ts: TIMESTAMP, id: TEXT, state: TEXT}}]";

class Hall extends DisposableStack {
  #connections = 0;

  constructor(readonly server: InProcessServer) {
    super();
  }

  /** Connects under a new client id, with a Will that has the time of the CONNECT. */
  async connect(id: string, will = {}, more = {}) {
    this.server.time.passAtOnce(2);
    const payload = JSON.stringify({ ts: this.server.now - 1, id, state: "offline" });
    const clientId = `random-${++this.#connections}`;
    const options = { clientId, keepAlive: 0, will: { topic: TOPIC, payload, qos: 1, ...will } };
    return this.use(await WireClient.connected(this.server.port, { ...options, ...more }));
  }

  async boot(id: string, will = {}, more = {}) {
    const client = await this.connect(id, will, more);
    await published(client, TOPIC, JSON.stringify({ ts: this.server.now, id, state: "online" }));
    return client;
  }

  /** Waits for `wills` rows of Wills, and returns each device's last state. */
  async states(wills: number): Promise<string> {
    await until("the Wills", async () => {
      await this.server.time.pass(10 * SECOND);
      return (await this.server.answer("ingest/status?state.eq=offline")).rows.length === wills;
    });
    const { rows } = await this.server.answer("ingest/status/last?by=id&values=state");
    return rows.map(({ id, state }) => `${id} ${state}`).join(", ");
  }
}

function inHall(name: string, test: (hall: Hall) => Promise<void>, options: ServerOptions = {}) {
  Deno.test(`D19.24 ${name}`, async () => {
    await using server = await InProcessServer.start({ ingest: INGEST, ...options });
    using hall = new Hall(server);
    await test(hall);
  });
}

inHall("late Wills lose, and the last connection's own still counts", async (hall) => {
  const [first, second, third] = [await hall.boot("a"), await hall.boot("a"), await hall.boot("a")];
  for (const client of [second, first]) client.close();
  assert.equal(await hall.states(2), "a online");
  third.close();
  assert.equal(await hall.states(3), "a offline");
  const late = hall.server.log.lines.filter(({ msg }) => msg === LATE).map(({ fields }) => fields);
  assert.deepEqual(late.sort((a, b) => a.client.localeCompare(b.client)), [
    { client: "random-1", now: "random-3", topic: TOPIC },
    { client: "random-2", now: "random-3", topic: TOPIC },
  ]);
});

inHall("an older connection's Will counts again after the newer one has died", async (hall) => {
  const [older, newer] = [await hall.boot("a"), await hall.boot("a")];
  newer.close();
  assert.equal(await hall.states(1), "a offline");
  older.close();
  assert.equal(await hall.states(2), "a offline");
  assert.deepEqual(hall.server.log.lines.filter(({ msg }) => msg === LATE), []);
});

inHall("a Will that a delay or a restart has held back loses", async (hall) => {
  const delayed = { properties: { willDelay: 5 } };
  (await hall.boot("a", delayed, { properties: { sessionExpiry: 60 } })).close();
  await hall.boot("a");
  assert.equal(await hall.states(1), "a online");
  await hall.server.restart();
  await hall.boot("a");
  assert.equal(await hall.states(2), "a online");
});

inHall(
  "a connection that only connects, or has another kind of Will, replaces none",
  async (hall) => {
    const first = await hall.boot("a");
    await hall.connect("b");
    await hall.boot("c", { retain: true });
    first.close();
    assert.equal(await hall.states(1), "a offline, c online");
  },
);

inHall("a device that has had a sibling is not replaced by the sibling's return", async (hall) => {
  const [a, b] = [await hall.boot("a"), await hall.boot("b")];
  await pinged(a);
  await left(b);
  await hall.boot("b");
  a.close();
  assert.equal(await hall.states(1), "a offline, b online");
});

inHall("the younger of two siblings is not replaced either", async (hall) => {
  const [a, b] = [await hall.boot("a"), await hall.boot("b")];
  await pinged(a);
  await left(a);
  await hall.boot("a");
  b.close();
  assert.equal(await hall.states(1), "a online, b offline");
});

inHall("a connection that is heard after a newer one has left is not replaced", async (hall) => {
  const a = await hall.boot("a");
  await left(await hall.boot("b"));
  await pinged(a);
  a.close();
  assert.equal(await hall.states(1), "a offline, b online");
});

inHall("two connections that a restart cut off are two devices", async (hall) => {
  for (const id of ["a", "b"]) await hall.boot(id);
  await hall.server.restart();
  await hall.boot("b", {}, { clientId: "random-2" });
  assert.equal(await hall.states(1), "a offline, b online");
});

for (
  const [fate, end, rows] of [
    ["died", (client) => client.close(), 4],
    ["left", left, 3],
    ["fallen silent", () => {}, 3],
  ]
) {
  inHall(`a late Will is no sign of life once its device has ${fate}`, async (hall) => {
    const [first, second] = [await hall.boot("a"), await hall.boot("a")];
    const firing = async () =>
      (await hall.server.answer("alerts")).alerts.filter(({ rule }) => rule === "quiet").length;
    await end(second);
    await until("the silence", async () => {
      await hall.server.time.pass(20 * SECOND);
      return await firing() === 1;
    });
    first.close();
    await until(
      "the late Will",
      async () => (await hall.server.answer("ingest/status")).rows.length === rows,
    );
    assert.equal(await firing(), 1);
    await hall.server.restart();
    assert.equal(await firing(), 1);
    await hall.boot("a");
    assert.equal(await firing(), 0);
  }, { more: "alerts: {rules: {quiet: {table: status, silent_for: 1m}}}" });
}

inHall(
  "a device that keeps its new client id still replaces its earlier connections",
  async (hall) => {
    const earlier = [await hall.boot("a"), await hall.boot("a")];
    await hall.boot("a");
    await hall.boot("a", {}, { clientId: "random-3" });
    for (const client of earlier) client.close();
    assert.equal(await hall.states(3), "a online");
  },
);

inHall("a client id that has a session replaces no other, also after a restart", async (hall) => {
  const sleeper = { clientId: "sleeper", cleanStart: false, properties: { sessionExpiry: 3_600 } };
  await left(await hall.boot("s", {}, sleeper));
  const a = await hall.boot("a");
  await left(await hall.boot("s", {}, sleeper));
  a.close();
  assert.equal(await hall.states(1), "a offline, s online");
  await hall.boot("b");
  await hall.server.restart();
  await hall.boot("s", {}, sleeper);
  assert.equal(await hall.states(2), "a offline, b offline, s online");
});

inHall("many connections on one topic are siblings", async (hall) => {
  const clients = [];
  for (let n = 0; n < 40; n++) clients.push(await hall.boot(`d${n}`));
  for (const client of clients.slice(0, -1)) client.close();
  assert.deepEqual((await hall.states(39)).match(/\w+ online/g), ["d39 online"]);
});

inHall(
  "another program's message leaves a device dead, also in the list of devices",
  async (hall) => {
    (await hall.boot("a")).close();
    assert.equal(await hall.states(1), "a offline");
    await hall.server.publish([TOPIC, { ts: hall.server.now, id: "a" }]);
    assert.equal(await hall.states(1), "a offline");
    assert.equal((await hall.server.answer("ingest/status/devices")).rows[0].state, "offline");
  },
);

const FULL: ServerOptions = {
  providerKeys: "max_bytes: 1MiB",
  limits: "max_message_size: 64KiB",
  channels: "history: {type: append}\na: {type: append}\nnodes: {type: append, filter: spBv1.0/#}",
};
const WAITS = "a Will waits for its storage; it is tried again every second";
const DROPPED = "a Will could not be published";

/** It fits into no gap that the history leaves. */
const willOn = (topic: string, n: number) => ({ topic, payload: `${n}`.repeat(20_000), qos: 1 });

const logged = (server: InProcessServer, text: string) =>
  until(text, () => server.log.lines.some(({ msg }) => msg === text));

async function fill(client: WireClient): Promise<void> {
  for (const bytes of [60_000, 4_000]) {
    for (let code = 0; code !== 0x97;) {
      await client.publish({ topic: "history", payload: "x".repeat(bytes), qos: 1, packetId: 1 });
      code = (await client.expect("puback")).reasonCode;
    }
  }
}

for (const [topic, news] of [["a/b/c", "a/b/c"], ["spBv1.0/g/NDEATH/n", "spBv1.0/g/NBIRTH/n"]]) {
  for (const isLate of [false, true]) {
    const when = isLate ? "after" : "before";
    inHall(`a Will on ${topic} that is due ${when} the return waits for no room`, async (hall) => {
      const { server } = hall;
      const first = await hall.connect("a", willOn(topic, 1));
      await fill(first);
      if (!isLate) {
        first.close();
        await logged(server, WAITS);
      }
      const second = await hall.connect("a", willOn(topic, 2));
      await published(second, news, "online", { qos: 0 });
      await pinged(second);
      first.close();
      await logged(server, DROPPED);
      const dropped = server.log.lines.filter(({ msg }) => msg === DROPPED);
      assert.deepEqual(dropped.map(({ fields }) => fields.client), ["random-1"]);
    }, FULL);
  }
}

Deno.test("D19.17 a Will that waits for room ends with its user, but not with a password", async () => {
  await using server = new InProcessServer(FULL);
  const file = `${server.place.directory}/users`;
  const allow = (users: string[], passwords = {}) =>
    Deno.writeTextFileSync(
      file,
      users.map((user) => `${user}:${cheapHash(passwords[user] ?? "pw")}\n`).join(""),
      {
        mode: 0o600,
      },
    );
  allow(["office", "kept", "removed"]);
  server.configure({ mqtt: `password_file: ${file}` });
  await server.start();
  const connect = (userName: string, will?: object) =>
    WireClient.connected(server.port, { clientId: userName, userName, password: "pw", will });
  using office = await connect("office");
  await subscribed(office, "a/b/#");
  using kept = await connect("kept", willOn("a/b/kept", 1));
  using removed = await connect("removed", willOn("a/b/removed", 2));
  await fill(office);
  for (const client of [kept, removed]) client.close();
  await until("the Wills", () => server.log.lines.filter(({ msg }) => msg === WAITS).length === 2);

  // Whoever gets the name next does not get the Will.
  for (const users of [["office", "kept"], ["office", "kept", "removed"]]) {
    allow(users, { kept: "new" });
    await server.reload({});
  }
  await server.reload({
    channels: FULL.channels!.replace("append}", "append, retention_bytes: 64KiB}"),
  });
  await until("the Will of the other user", async () => {
    await server.time.pass(SECOND);
    return server.broker.context.counters.willsPublished.get("immediate") > 0;
  });
  await taken(office, "a/b/kept", "1".repeat(20_000));
  await server.time.pass(5 * SECOND);
  await nothingBeforeMarker(office, office, "a/b/marker");
});
