/**
 * Power cuts on a real file system. The database is on a loop-mounted ext4 image. The broker is
 * frozen under load, and the image is copied without what is only in the page cache. A second broker
 * starts on the copy. This needs root and loop devices, so only `make power-cuts` and campaigns run it.
 */
import assert from "node:assert/strict";
import { assertKept, busyUntilCut, PROMISED_STATE } from "../../storage/synced/busy_site.ts";
import {
  BrokerProcess,
  configurationText,
  executable,
  runToEnd,
} from "../../support/broker_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { openDatabase } from "../../support/database.ts";
import { freePort, returnPorts } from "../../support/ports.ts";
import { seeded } from "../../support/random.ts";
import { patient, sleep, until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { afterEachWay, withEverybody } from "../ledger/faults/each_way.ts";
import { checkEndsOnNewest, commandAfterBacklog } from "../ledger/faults/newest.ts";
import { rollback } from "../ledger/faults/rollback.ts";
import { append } from "../ledger/features/append.ts";
import { holders } from "../ledger/features/holders.ts";
import { ordinaryDay } from "../ledger/features/ordinary_day.ts";
import { topics } from "../ledger/features/topics.ts";
import type { Fault, Feature } from "../ledger/plan.ts";
import { playOn } from "../ledger/play.ts";
import type { Run } from "../ledger/run.ts";
import { copyAtCut, makeImage, mounted } from "./card.ts";

/** The default `flush_interval` of 150 ms, and time for the flush itself. */
const MAY_LOSE_MS = 150 + patient(500);
/** One topic is in a channel. The broker stores the other only for the subscriber's session. */
const TOPICS = ["log/reading", "plain/reading"];
const SUBSCRIBER = { clientId: "app", cleanStart: false, properties: { sessionExpiry: 3_600 } };

/** `synced` is the default, so the file leaves the key out. */
function written(acknowledge: "committed" | "synced") {
  return acknowledge === "synced" ? {} : { acknowledge };
}

/** Publishes numbers one at a time until the connection ends. Returns the time of each PUBACK. */
async function publishUntilCut(client: WireClient, topic: string, times: number[]): Promise<void> {
  for (;; await sleep(2)) {
    const packetId = 1 + times.length;
    await client.publish({ topic: "waiting/reading", payload: "0", qos: 0 });
    await client.publish({ topic, payload: `${times.length}`, qos: 1, packetId });
    const [answer] = await client.some();
    assert.ok(answer.type === "puback" && answer.reasonCode < 0x80, "a publish was refused");
    times.push(performance.now());
  }
}

/** Returns the numbers that the subscriber gets on each topic, up to a marker that is sent last. */
async function delivered(port: number): Promise<number[][]> {
  using subscriber = await WireClient.connected(port, SUBSCRIBER);
  using marker = await WireClient.connected(port);
  for (const topic of TOPICS) {
    await marker.publish({ topic, payload: "end", qos: 1, packetId: 1 + TOPICS.indexOf(topic) });
  }
  const numbers = TOPICS.map((): number[] => []);
  for (let ends = 0; ends < TOPICS.length;) {
    for (const packet of await subscriber.some()) {
      assert.ok(packet.type === "publish");
      await subscriber.puback(packet.packetId);
      const text = new TextDecoder().decode(packet.payload);
      if (text === "end") ends++;
      else numbers[TOPICS.indexOf(packet.topic)].push(Number(text));
    }
  }
  return numbers;
}

async function cut(
  acknowledge: "committed" | "synced",
  folder: string,
  loadMs: number,
) {
  const start = (database: string) =>
    BrokerProcess.start((place) =>
      configurationText(
        { ...place, database },
        {
          ...written(acknowledge),
          channels: "log: {type: append}",
          ingest: 'routes: [{filter: "+/reading", table: readings, qos0_commit_interval: 1m}]',
        },
      )
    );
  const [image, copy] = [`${folder}/card.img`, `${folder}/copy.img`];
  makeImage(image);
  const times = TOPICS.map((): number[] => []);
  let cutAt: number;
  {
    using card = mounted(image);
    await using broker = await start(card.database);
    {
      using subscriber = await WireClient.connected(broker.port, SUBSCRIBER);
      for (const filter of TOPICS) {
        await subscriber.subscribe({ packetId: 1, subscriptions: [{ filter, qos: 1 }] });
        assert.equal((await subscriber.some())[0].type, "suback");
      }
    }
    const loads = Promise.allSettled(TOPICS.map(async (topic, i) => {
      using client = await WireClient.connected(broker.port);
      await publishUntilCut(client, topic, times[i]);
    }));
    await until("acknowledgements", () => times.every(({ length }) => length > 20));
    await sleep(MAY_LOSE_MS + loadMs);
    cutAt = performance.now();
    await copyAtCut(broker, image, copy);
    await broker.kill();
    for (const load of await loads) {
      assert.doesNotMatch(`${(load as PromiseRejectedResult).reason}`, /a publish was refused/);
    }
  }
  using card = mounted(copy);
  await using broker = await start(card.database);
  for (const [i, numbers] of (await delivered(broker.port)).entries()) {
    assert.deepEqual(numbers, numbers.map((_, number) => number), "the messages have a gap");
    const firstLost = times[i].at(numbers.length);
    if (firstLost === undefined) continue;
    assert.equal(acknowledge, "committed", `${times[i].length - numbers.length} messages are lost`);
    assert.ok(cutAt - firstLost < MAY_LOSE_MS, `the last ${cutAt - firstLost} ms are lost`);
  }
  await broker.stop();
  assert.equal((await runToEnd(["--check-storage", card.database])).code, 0);
}

/** Cuts the power while QoS 0 rows and a retained value wait, and no acknowledgement asks for a flush. */
async function cutWaitingRows(
  acknowledge: "committed" | "synced",
  folder: string,
  loadMs: number,
) {
  const ingest = "routes: [{filter: plain/#, table: readings, columns: {n: INTEGER}, " +
    "qos0_commit_interval: 2s, rollups: [{table: hourly, values: [n]}]}]";
  const mayLoseMs = 3_000 + MAY_LOSE_MS;
  const start = (database: string) =>
    BrokerProcess.start((place) =>
      configurationText(
        { ...place, database },
        { ...written(acknowledge), ingest, broker: "retained: {qos0_commit_interval: 2s}" },
      )
    );
  const [image, copy] = [`${folder}/card.img`, `${folder}/copy.img`];
  makeImage(image);
  const times: number[] = [];
  {
    using card = mounted(image);
    await using broker = await start(card.database);
    using client = await WireClient.connected(broker.port);
    for (const end = performance.now() + mayLoseMs + loadMs; performance.now() < end;) {
      await client.publish({
        topic: TOPICS[1],
        payload: `{"n":${times.length}}`,
        qos: 0,
        retain: times.length % 2 === 0,
      });
      times.push(performance.now());
      await sleep(5);
    }
    await copyAtCut(broker, image, copy);
    await broker.kill();
  }
  using card = mounted(copy);
  await using broker = await start(card.database);
  {
    using database = openDatabase(card.database);
    const numbers = database.prepare("SELECT n FROM readings ORDER BY _id").all().map(({ n }) => n);
    assert.deepEqual(numbers, numbers.map((_, number) => number), "the rows have a gap");
    const lostMs = times.at(-1)! - (times[numbers.length] ?? times.at(-1));
    assert.ok(lostMs < mayLoseMs, `the last ${lostMs} ms are lost`);
    using reader = await WireClient.connected(broker.port);
    await reader.subscribe({ subscriptions: [{ filter: TOPICS[1], qos: 0 }] });
    await reader.expectSuback(1, [0]);
    await reader.expectPublish(TOPICS[1], `{"n":${numbers.findLastIndex((_, n) => n % 2 === 0)}}`);
    const counted = database.prepare("SELECT sum(n_count) AS rows FROM hourly");
    await until("the rollup", () => counted.get()!.rows === numbers.length);
  }
  await broker.stop();
  assert.equal((await runToEnd(["--check-storage", card.database])).code, 0);
}

const withoutStoreAfter: Feature = {
  name: "no store_after",
  configure: (run) => run.set("broker.session.store_after", "none"),
  start: () => Promise.resolve(),
};

/**
 * Cuts the power three times on the ledger's ordinary day: in a burst while some subscribers have
 * stopped reading, in one while all of them read, and right after a command that follows a backlog.
 */
async function cutOrdinaryDay(
  acknowledge: "committed" | "synced",
  withStoreAfter: boolean,
  seed: number,
  folder: string,
) {
  let image = `${folder}/card.img`;
  makeImage(image);
  using cards = new DisposableStack();
  let card = cards.use(mounted(image));
  // With `synced` nothing may depend on the periodic flush, so it is as rare as it can be.
  const keys = acknowledge === "synced" ? { flush_interval: "1s" } : { acknowledge };
  const store = {
    kind: "sqlite",
    get provider() {
      return { type: "sqlite", file_path: card.database, ...keys };
    },
    check: async () => assert.equal((await runToEnd(["--check-storage", card.database])).code, 0),
  };
  const powerCut = (name: string, before: (run: Run) => Promise<void>): Fault => ({
    name,
    async strike(run) {
      const acknowledged = () => run.ledger.messages.filter((m) => m.state === "acknowledged");
      const safe = new Set(acknowledged());
      const safeAt = performance.now() + (acknowledge === "committed" ? MAY_LOSE_MS : 0);
      while (performance.now() < safeAt) await run.traffic(20);
      await before(run);
      const copy = `${image}.copy`;
      await copyAtCut(run.broker, image, copy);
      await run.kill();
      if (acknowledge === "committed") {
        // Their PUBACKs may be younger than the flush interval, so nobody is owed them.
        await run.until("the clients to notice", () => run.clients.every((c) => !c.online));
        for (const message of acknowledged()) if (!safe.has(message)) message.state = "sent";
      }
      card = cards.use(mounted(image = copy));
      await run.start();
      await checkEndsOnNewest(run);
    },
  });
  // QoS 2 holds only if no step of it is lost.
  const qos = acknowledge === "synced" ? 2 : 1;
  const day = ordinaryDay({ publishQos: qos, subscribeQos: qos });
  const features = withStoreAfter ? [day] : [withoutStoreAfter, day];
  const inBurst = powerCut("power cut in a burst", (run) => run.burst());
  const faults = [
    withStoreAfter ? afterEachWay(inBurst) : inBurst,
    withEverybody(inBurst),
    withEverybody(powerCut("power cut after a command", commandAfterBacklog)),
  ];
  console.log(await playOn({ seed, provider: "sqlite", features, faults }, store));
}

/** Cuts the power twice, while QoS 2 readers hold identifiers whose rows have not reached the card. */
async function cutHeldIds(seed: number, folder: string) {
  let image = `${folder}/card.img`;
  makeImage(image);
  using cards = new DisposableStack();
  let card = cards.use(mounted(image));
  const store = {
    kind: "sqlite",
    get provider() {
      const keys = { acknowledge: "committed", flush_interval: "1s" };
      return { type: "sqlite", file_path: card.database, ...keys };
    },
    rows(sql: string) {
      using database = openDatabase(card.database, { readOnly: true });
      return database.prepare(sql).all().map((row) => Object.values(row));
    },
    check: async () => assert.equal((await runToEnd(["--check-storage", card.database])).code, 0),
  };
  const powerCut = rollback("power cut", async (run) => {
    await sleep(1_000 + MAY_LOSE_MS);
    return async () => {
      const copy = `${image}.copy`;
      await copyAtCut(run.broker, image, copy);
      await run.kill();
      card = cards.use(mounted(image = copy));
    };
  });
  const features = [topics, append, holders];
  const faults = [powerCut, powerCut];
  console.log(await playOn({ seed, provider: "sqlite", features, faults }, store));
}

/** Starts on a card with a file that says nothing about storage. */
async function plainBroker(cardPath: string) {
  const [amqpPort, operationsPort] = [freePort(), freePort()];
  const listen = (port: number) => ({ listen: { tcp: { address: `127.0.0.1:${port}` } } });
  const text = ({ port }) =>
    JSON.stringify({
      broker: {
        mqtt: listen(port),
        amqp: listen(amqpPort),
        operations: listen(operationsPort),
        start_link: false,
        session: { will_grace: "1s" },
      },
      channels: { log: { type: "append" } },
      ingest: { routes: [{ filter: "meter/#", table: "readings", columns: { n: "INTEGER" } }] },
    });
  const command = () => [executable(), "--data", cardPath];
  const process = await BrokerProcess.start(text, undefined, command);
  await process.line(/AMQP/);
  const database = `${cardPath}/saguin.db`;
  return {
    process,
    database,
    port: process.port,
    amqpPort,
    sql(statement: string) {
      using opened = openDatabase(database, { readOnly: true });
      return opened.prepare(statement).all().map((row) => Object.values(row)[0]);
    },
    async [Symbol.asyncDispose]() {
      await process[Symbol.asyncDispose]();
      returnPorts(amqpPort, operationsPort);
    },
  };
}

async function cutBusySite(last: string, folder: string) {
  const [image, copy] = [`${folder}/card.img`, `${folder}/copy.img`];
  makeImage(image);
  let promised;
  {
    using card = mounted(image);
    await using broker = await plainBroker(card.path);
    promised = await busyUntilCut(broker, last, () => broker.process.signal("SIGSTOP"));
    await copyAtCut(broker.process, image, copy);
    await broker.process.kill();
  }
  using card = mounted(copy);
  await using broker = await plainBroker(card.path);
  await assertKept(broker, promised);
  await broker.process.stop();
  assert.equal((await runToEnd(["--check-storage", broker.database])).code, 0);
}

async function inRounds(play: (folder: string) => Promise<void>, rounds = CAMPAIGN): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    const folder = Deno.makeTempDirSync({ dir: "/var/tmp", prefix: "saguin-cut-" });
    try {
      await play(folder);
    } finally {
      Deno.removeSync(folder, { recursive: true });
    }
  }
}

for (
  const [acknowledge, loses, cutOnce] of [
    ["synced", "nothing", cut],
    ["committed", "only its last flush interval", cut],
    ["synced", "only the QoS 0 rows that may wait", cutWaitingRows],
    ["committed", "only the QoS 0 rows that may wait", cutWaitingRows],
  ] as const
) {
  Deno.test(
    `${acknowledge} loses ${loses} when the power is cut`,
    { ignore: CAMPAIGN === 1 },
    async () => {
      const random = seeded(`power cut, ${acknowledge}`);
      await inRounds((folder) => cutOnce(acknowledge, folder, random.below(1_500)));
    },
  );
}

for (
  const [acknowledge, loses] of [
    ["synced", "nothing"],
    ["committed", "only its last flush interval"],
  ] as const
) {
  Deno.test(
    `on an ordinary day with and without store_after, ${acknowledge} loses ${loses} in a power cut`,
    { ignore: CAMPAIGN === 1 },
    async () => {
      let { seed } = seeded(`power cut on an ordinary day, ${acknowledge}`);
      for (const withStoreAfter of [true, false]) {
        await inRounds((folder) => cutOrdinaryDay(acknowledge, withStoreAfter, seed++, folder));
      }
    },
  );
}

for (const last of PROMISED_STATE) {
  Deno.test(
    `X37 a busy site with a plain file loses nothing in a power cut right after ${last}`,
    { ignore: CAMPAIGN === 1 },
    () => inRounds((folder) => cutBusySite(last, folder), Math.ceil(CAMPAIGN / 2)),
  );
}

Deno.test(
  "D8.60 readers that hold identifiers which a power cut took get every later message once",
  { ignore: CAMPAIGN === 1 },
  async () => {
    let { seed } = seeded("power cut with held identifiers");
    await inRounds((folder) => cutHeldIds(seed++, folder));
  },
);
