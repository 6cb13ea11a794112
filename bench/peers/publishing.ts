/**
 * Who keeps what it has acknowledged, and how fast each of them acknowledges. The kill and the rates
 * use the same brokers and topics. saguin has a channel there, so `store_after` spares it no write.
 */
import { sleep } from "../../tests/support/wait.ts";
import { WireClient } from "../../tests/support/wire.ts";
import { BenchClient } from "../support/client.ts";
import { alternating, median } from "../support/measure.ts";
import { PublishRing } from "../support/packets.ts";
import { type Generated, Generator, type Load } from "./generator.ts";
import { JetStream } from "./jetstream.ts";
import type { Nats, Peer, Peers } from "./contenders.ts";
import { figure, flushesFirst, LOADS, type Plan, type Storing } from "./report.ts";

const BEFORE_KILL = 500;
/** After this silence a resumed session has all that it will get. */
const SILENCE_MS = 1_000;
const SETTLING_MS = 2_000;
const PUBLISH = 3, PUBACK = 4;

interface Subject {
  readonly name: string;
  readonly loses: string;
  run(load: Load): Promise<Generated>;
  keptOverKill(): Promise<number>;
}

export async function publishing(peers: Peers, { rounds, smoke }: Plan) {
  using generator = await Generator.compile();
  const mqtt = (owing: boolean) => (broker: Peer) => overMqtt(generator, broker, owing);
  const ours = [peers.saguin, peers.committed, peers.largePages].map(mqtt(false));
  const all = [
    ...ours,
    ...peers.mosquittos.map(mqtt(false)),
    ...await Promise.all(peers.nats.map((nats) => overNats(generator, nats))),
    ...[...peers.nats, ...peers.rabbits].map(mqtt(true)),
  ];
  const kept = await alternating(1, all, (each) => each.keptOverKill());

  const timed = ({ connections, window }: typeof LOADS[number], ms: number) => (each: Subject) =>
    each.run({ connections, window, warmup: smoke ? 0 : 150, measure: smoke ? 30 : ms });
  const measured = async (subjects: Subject[], run: ReturnType<typeof timed>, warmUp = run) => {
    if (!smoke) await alternating(1, subjects, warmUp);
    return await alternating(rounds, subjects, run);
  };
  const [eight, one, awaiting] = LOADS;
  const heavy = await measured(all, timed(eight, 1_400));
  const single = await measured(all, timed(one, 700), timed(one, 2_500));
  // What runs once a commit is compiled only after some ten thousand of them.
  const lone = await measured(all, timed(awaiting, 700), timed(awaiting, 2_500));
  const shares = [heavy, single, lone].map((runs) =>
    Math.max(...runs.map((each) => median(each.map(({ generatorCpu }) => generatorCpu))))
  );
  console.error(`The generator took at most ${shares.map(figure).join(", ")} of a core.`);

  const rows = all.map((each, i): Storing => ({
    name: each.name,
    loses: each.loses,
    ours: ours.includes(each),
    acknowledged: BEFORE_KILL,
    kept: kept[i][0],
    rates: [heavy, single, lone].map((runs) => median(runs[i].map(({ rate }) => rate))),
    loneMs: median(lone[i].map(({ p50 }) => p50 / 1000)),
  }));
  return [...rows.filter(flushesFirst), ...rows.filter((row) => !flushesFirst(row))];
}

/** @param owing the broker stores only what it owes to a session */
function overMqtt(generator: Generator, broker: Peer, owing: boolean): Subject {
  return {
    name: broker.name,
    loses: broker.loses,
    async run(options) {
      await using _ = owing ? await absentSubscriber(broker.port) : undefined;
      return await generator.run("mqtt", broker.port, options);
    },
    async keptOverKill() {
      await using _ = await absentSubscriber(broker.port);
      // RabbitMQ loses a quorum queue that is killed right after its creation.
      if (owing) await sleep(SETTLING_MS);
      using publisher = await WireClient.connected(broker.port, {
        level: 4,
        clientId: "last-words",
      });
      await publisher.send(
        new PublishRing(4, "bench/0", BEFORE_KILL, new Uint8Array(128)).take(BEFORE_KILL),
      );
      for (let i = 0; i < BEFORE_KILL; i++) await publisher.expect("puback");
      await broker.restart();
      return await owed(broker.port);
    },
  };
}

async function overNats(generator: Generator, nats: Nats): Promise<Subject> {
  await JetStream.stream(nats.ownPort, "CREATE");
  return {
    name: nats.name.replace("MQTT", "own protocol"),
    loses: nats.loses,
    async run(options) {
      const figures = await generator.run("nats", nats.ownPort, options);
      await JetStream.stream(nats.ownPort, "PURGE");
      return figures;
    },
    async keptOverKill() {
      using client = await JetStream.open(nats.ownPort);
      await client.publish(BEFORE_KILL, () => false);
      await nats.restart();
      return (await JetStream.stream(nats.ownPort, "INFO"))!;
    },
  };
}

/** A session that is owed all publishes of the bench until it is disposed of. */
async function absentSubscriber(port: number): Promise<AsyncDisposable> {
  // The pause lets the broker see a connection end before its identifier comes again.
  const visit = async (cleanStart: boolean) => {
    using client = await WireClient.connected(port, { level: 4, clientId: "absent", cleanStart });
    if (!cleanStart) {
      await client.subscribe({ packetId: 1, subscriptions: [{ filter: "bench/+", qos: 1 }] });
      await client.expectSuback(1, [1]);
    }
    await client.disconnect();
    await sleep(50);
  };
  await visit(false);
  return { [Symbol.asyncDispose]: () => visit(true) };
}

/** How many messages that session is sent when it comes back. */
async function owed(port: number): Promise<number> {
  const client = await BenchClient.open(port, { level: 4, clientId: "absent", expiry: 1 });
  const pubacks: number[] = [];
  let count = 0;
  let heard = performance.now();
  const reading = client.run((first, bytes, at) => {
    if (first >> 4 !== PUBLISH) return;
    const id = at + 2 + (bytes[at] << 8 | bytes[at + 1]);
    pubacks.push(PUBACK << 4, 2, bytes[id], bytes[id + 1]);
    count++;
    heard = performance.now();
  }, () => client.write(Uint8Array.from(pubacks.splice(0))));
  while (count < BEFORE_KILL && performance.now() - heard < SILENCE_MS) {
    await Promise.race([reading, sleep(20)]);
  }
  client.close();
  await Promise.all([reading, sleep(50)]);
  return count;
}
