/** Each field of mosquitto.db, and what a client receives after the import. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { SavedState, unpack } from "../../src/mosquitto/database.ts";
import { runToEnd } from "../support/broker_process.ts";
import { subscribed, taken, takenAll } from "../support/clients.ts";
import { seeded } from "../support/random.ts";
import { WireClient } from "../support/wire.ts";
import {
  chunk,
  client,
  database,
  delivery,
  message,
  retained,
  State,
  subscription,
  text,
} from "./database_bytes.ts";
import { Installed } from "./installed.ts";

function read(chunks: readonly Uint8Array[], version = 6): SavedState {
  const path = Deno.makeTempFileSync();
  try {
    Deno.writeFileSync(path, database(chunks, version));
    return new SavedState(path);
  } finally {
    Deno.removeSync(path);
  }
}

function installedWith(bytes: Uint8Array): Installed {
  const installed = new Installed("included");
  const listener = `listener ${installed.port(1883)} 127.0.0.1`;
  installed.write("mosquitto.conf", `${listener}\nallow_anonymous true\npersistence true\n`);
  Deno.writeFileSync(`${installed.directory}/mosquitto.db`, bytes);
  return installed;
}

async function resumed(port: number, clientId: string): Promise<WireClient> {
  const wire = await WireClient.open(port);
  await wire.connect({ clientId, cleanStart: false, properties: { sessionExpiry: 60 } });
  assert.ok((await wire.expectConnack()).sessionPresent, clientId);
  return wire;
}

const decoded = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

Deno.test("each field of a message", () => {
  const properties = [
    ...[1, 1, 3, ...text("text/x"), 8, ...text("reply"), 9, 0, 2, 7, 8],
    ...[38, ...text("a"), ...text("1"), 38, ...text("a"), ...text("2")],
  ];
  const own = { qos: 2, retain: true, publisher: "pümp", user: "ann", expiresAt: 2 ** 33 + 5 };
  const large = "x".repeat(70_000);
  using saved = read([
    message(2, "b", large, { qos: 0 }),
    message(1, "ö/a", "on", { ...own, properties }),
  ]);
  const { payload, bytes: _, ...rest } = saved.message(0)!;
  assert.equal(decoded(payload), "on");
  assert.deepEqual(rest, {
    topic: "ö/a",
    qos: 2,
    retain: true,
    publisher: "pümp",
    expiresAt: 2 ** 33 + 5,
    properties: {
      payloadFormat: 1,
      contentType: "text/x",
      responseTopic: "reply",
      correlationData: Uint8Array.of(7, 8),
    },
    userProperties: [["a", "1"], ["a", "2"]],
    lostProperty: false,
  });
  const plain = saved.message(1)!;
  assert.deepEqual([decoded(plain.payload), plain.qos, plain.retain], [large, 0, false]);
});

Deno.test("a forbidden property is left out, and the properties around it stay", () => {
  for (
    const odd of [[8, 0, 0], [8, ...text("a/#")], [1, 2], [3, 0, 1, 0xff], [38, 0, 1, 0, 0, 0]]
  ) {
    const properties = [9, 0, 1, 7, ...odd, 38, ...text("a"), ...text("1")];
    using saved = read([message(1, "t", "x", { properties })]);
    const got = saved.message(0)!;
    assert.deepEqual(JSON.parse(JSON.stringify(got.properties)), { correlationData: { 0: 7 } });
    assert.deepEqual([got.userProperties, got.lostProperty], [[["a", "1"]], true]);
  }
});

Deno.test("each field of a client, in both formats and with either padding", () => {
  const own = { user: "jörg", port: 8883, expiry: 70_000, expiresAt: 2 ** 33 + 1 };
  const empty = { clientId: "dévice", subscriptions: [], waiting: [], exchanges: [] };
  for (const padding of [0, 4]) {
    using saved = read([client("dévice", { ...own, padding })]);
    assert.deepEqual([...saved.sessions.values()], [{ ...own, ...empty }]);
  }
  using old = read([client("dévice", { ...own, version: 5 })], 5);
  assert.deepEqual([...old.sessions.values()], [{ ...own, ...empty, user: "", port: 0 }]);
  assert.throws(() => read([], 4), /format 4/);
});

Deno.test("each field of a subscription", () => {
  using saved = read([
    client("c"),
    subscription("c", "a/#", { qos: 2, options: 4, identifier: 70_000 }),
    subscription("other", "x"),
    subscription("c", "b", { qos: 0, options: 8 }),
  ]);
  const common = { retainHandling: 0, noLocal: false, retainAsPublished: false };
  assert.deepEqual(saved.sessions.get("c")!.subscriptions, [
    { ...common, filter: "a/#", qos: 2, noLocal: true, identifier: 70_000 },
    { ...common, filter: "b", qos: 0, retainAsPublished: true, identifier: undefined },
  ]);
});

Deno.test("each field of a queued message and of a retained message", () => {
  // mosquitto 2.1 makes ids from the time, so two ids can differ only beyond 53 bits.
  const [first, second] = [2n ** 60n + 1n, 2n ** 60n + 2n];
  using saved = read([
    message(second, "b", ""),
    message(first, "a", ""),
    client("c"),
    delivery(second, "c", { qos: 2, retain: true }),
    delivery(first, "c", { qos: 1, dup: true, state: 3 }),
    delivery(7, "c"),
    delivery(first, "other"),
    ...[4, 5, 6, 7, 9].map((state) =>
      delivery(second, "c", { qos: 2, state, packetId: 300 + state })
    ),
    retained(second),
    retained(7),
  ]);
  const { waiting, exchanges } = saved.sessions.get("c")!;
  assert.deepEqual(waiting.map(unpack), [
    { message: 1, qos: 2, retain: true },
    { message: 0, qos: 1, retain: false },
  ]);
  assert.deepEqual(
    exchanges.map(({ packetId, stage, entry }) => `${packetId} ${stage} ${unpack(entry).message}`),
    ["304 sent 1", "305 sent 1", "306 received 1", "307 unreleased 1", "309 received 1"],
  );
  assert.deepEqual(saved.retained.map((number) => saved.message(number)!.topic), ["b"]);
});

Deno.test("a damaged record is named, and a cut file ends with 1 after the whole records", async () => {
  const good = [1, 2].map((id) => message(id, `t/${id}`, "x"));
  const odd = [message(3, "odd", "x", { properties: [8, 0, 0] }), message(4, "t/#", "x")];
  const chunks = [...good, ...odd, chunk(6, "short"), ...[1, 3, 4, 2].map(retained)];
  using installed = installedWith(database(chunks).subarray(0, -3));
  const { code, stdout, stderr } = await runToEnd(installed.command);
  assert.equal(code, 1);
  assert.match(stderr, /could not be read in full/);
  for (
    const said of [
      /property of a message of "odd"/,
      /a message of "t\/#"/,
      /damaged record/,
      /is cut/,
    ]
  ) assert.match(stdout, said);
  assert.match(stdout, /retained messages 2,/);
});

const queues = fc.array(
  fc.record({
    filters: fc.subarray(["a/#", "a/1", "b", "+/2"], { minLength: 1 }),
    qos: fc.constantFrom(1, 1, 2),
    options: fc.constantFrom(0, 0, 4, 8),
    from: fc.nat(39),
    to: fc.constantFrom(40, 40, 40, 30, 10),
    gaps: fc.oneof(fc.constant([] as number[]), fc.array(fc.nat(39), { maxLength: 3 })),
  }),
  { minLength: 24, maxLength: 24 },
);

Deno.test("each session gets exactly its queue, open QoS 2 exchanges go on, and an update is stored once", async () => {
  const now = Math.floor(Date.now() / 1_000);
  const [drawn] = await fc.sample(queues, {
    seed: seeded("moved queues").below(2 ** 31),
    numRuns: 1,
    unbiased: true,
  });
  const topicOf = (n: number) => ["a/1", "a/2", "b"][n % 3];
  const numbers = [...Array(40).keys()];
  const chunks = numbers.map((n) =>
    message(n + 1, topicOf(n), `${n}`, { retain: n % 5 === 0, publisher: `s${n % 24}` })
  );
  const expected = drawn.map(({ filters, qos, options, from, to, gaps }, i) => {
    const id = `s${i}`;
    chunks.push(
      client(id),
      ...[...filters, "end"].map((each) => subscription(id, each, { qos, options })),
    );
    const hears = (topic: string) =>
      filters.some((each) => new RegExp(`^${each.replace(/[+#]/, ".")}$`).test(topic));
    return numbers.slice(from, to)
      .filter((n) => hears(topicOf(n)) && !gaps.includes(n) && !(options === 4 && n % 24 === i))
      .map((n) => {
        const retain = options === 8 && n % 5 === 0;
        chunks.push(delivery(n + 1, id, { retain }));
        return `${n} ${retain}`;
      });
  });
  // 100 devices wait for the update. One more device lacks it, because its queue was full.
  chunks.push(message(50, "update", "old"), message(51, "update", "u".repeat(100_000)));
  for (let i = 0; i <= 100; i++) {
    chunks.push(client(`d${i}`), subscription(`d${i}`, "update"), delivery(i ? 51 : 50, `d${i}`));
  }
  chunks.push(
    ...["received", "sent", "queued"].map((payload, i) =>
      message(60 + i, "valve", payload, { qos: 2 })
    ),
    message(63, "valve", "unreleased", { qos: 2, retain: true }),
    message(64, "valve", "expired", { expiresAt: now - 1 }),
    message(65, "kept", "on", { qos: 2, expiresAt: now + 900, properties: [3, ...text("text/x")] }),
    client("valve"),
    subscription("valve", "valve", { qos: 2, identifier: 9 }),
    delivery(60, "valve", { qos: 2, state: State.Received, packetId: 7 }),
    delivery(61, "valve", { qos: 2, state: State.Sent, packetId: 8 }),
    delivery(64, "valve"),
    delivery(62, "valve", { qos: 2 }),
    client("office"),
    delivery(63, "office", { qos: 2, state: State.Unreleased, packetId: 5 }),
    client("gone", { expiresAt: now - 1 }),
    retained(64),
    retained(65),
  );
  using installed = installedWith(database(chunks));
  assert.match(await installed.move(), /retained messages 1, sessions 127,/);
  const file = `${installed.directory}/new/saguin.db`;
  assert.ok(Deno.statSync(file).size < 1_000_000);
  assert.equal((await runToEnd(["--check-storage", file])).code, 0);
  await using broker = await installed.start();

  using office = await resumed(broker.port, "office");
  await office.publish({ topic: "end", payload: "end", qos: 1, packetId: 1 });
  await office.expectPuback(1);
  for (const [i, queue] of expected.entries()) {
    using wire = await resumed(broker.port, `s${i}`);
    const got = await takenAll(wire, queue.length + 1);
    assert.deepEqual(got.map((each) => `${decoded(each.payload)} ${each.retain}`), [
      ...queue,
      "end false",
    ]);
  }
  using device = await resumed(broker.port, "d100");
  assert.equal((await taken(device, "update")).payload.length, 100_000);

  using valve = await resumed(broker.port, "valve");
  await valve.expectPubrel(7);
  const again = await valve.expectPublish("valve", "sent");
  assert.deepEqual(
    [again.packetId, again.dup, again.properties.subscriptionIdentifiers],
    [8, true, [9]],
  );
  const next = await valve.expectPublish("valve", "queued");
  assert.ok(next.qos === 2 && next.packetId !== 7 && next.packetId !== 8);
  await office.pubrel(5);
  await office.expectPubcomp(5);
  await valve.expectPublish("valve", "unreleased");
  await subscribed(office, "valve");
  assert.ok((await taken(office, "valve", "unreleased")).retain);
  await subscribed(office, "kept", 2);
  const { qos, properties } = await office.expectPublish("kept", "on");
  assert.deepEqual([qos, properties.contentType], [2, "text/x"]);
  assert.ok(properties.messageExpiry! > 600 && properties.messageExpiry! <= 900);
});
