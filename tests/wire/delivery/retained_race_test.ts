/** Retained and live delivery while publishers and subscribers act at random moments. */
import assert from "node:assert/strict";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
} from "../../support/broker_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { EagerClient } from "../../support/eager_client.ts";
import { text } from "../../support/house.ts";
import { type Random, seeded } from "../../support/random.ts";
import { until } from "../../support/wait.ts";

/** Publishes and subscriptions over each store; a campaign has a million in all. */
const STEPS = CAMPAIGN > 1 ? Math.max(340_000, 4_000 * CAMPAIGN) : 4_000;
const ROUND_STEPS = 400;
const PUBLISHERS = 3;
const SUBSCRIBERS = 8;

interface Subscriber {
  readonly name: string;
  readonly client: EagerClient;
  readonly qos: number;
  /** SUBSCRIBEs sent; each earns the retained values once. */
  asked: number;
}

/** Values of a topic count from 1. After the first, none may be left out, go back or come twice. */
function check({ name, client, asked }: Subscriber): Map<string, number> {
  const last = new Map<string, number>();
  const retained = new Map<string, number>();
  for (const packet of client.received) {
    const { topic, retain } = packet;
    const value = Number(text(packet));
    const before = last.get(topic);
    const what = `${name}: ${topic} was ${before}, then ${value}${retain ? " retained" : ""}`;
    if (retain) retained.set(topic, (retained.get(topic) ?? 0) + 1);
    assert.ok((retained.get(topic) ?? 0) <= asked, what);
    if (before !== undefined) {
      assert.ok(retain ? asked > 1 && value === before : value === before + 1, what);
    }
    last.set(topic, value);
  }
  return last;
}

async function subscriber(port: number, random: Random, clientId: string): Promise<Subscriber> {
  const qos = random.below(3);
  const properties = {
    sessionExpiry: random.pick([0, 60]),
    receiveMaximum: random.pick([1, 5, 1_000]),
  };
  const client = await EagerClient.connected(port, { clientId, cleanStart: true, properties });
  return { name: `${clientId} at QoS ${qos} ${JSON.stringify(properties)}`, client, qos, asked: 0 };
}

async function round(port: number, random: Random, publishers: EagerClient[]): Promise<void> {
  const subscribers = await Promise.all(
    Array.from({ length: SUBSCRIBERS }, (_, i) => subscriber(port, random, `reader ${i}`)),
  );
  const topics = random.pick([2, 20, 150]);
  const values = new Map<string, number>();
  /** A QoS 2 publish counts from its PUBREL, so the next value of its topic waits for that. */
  const releases = new Map<string, Promise<void>>();
  const subscribe = (each: Subscriber) =>
    each.client.subscribe(each.asked++ % 2 === 0 ? "race/#" : "race/+", each.qos);
  const answers: Promise<void>[] = [];
  for (let step = 0; step < ROUND_STEPS; step++) {
    if (random.chance(0.03)) answers.push(subscribe(random.pick(subscribers)));
    else {
      const number = random.below(topics);
      const topic = `race/${number}`;
      const qos = random.pick([0, 0, 0, 1, 1, 2]);
      const value = (values.get(topic) ?? 0) + 1;
      values.set(topic, value);
      await releases.get(topic);
      const answer = publishers[number % PUBLISHERS].publish(topic, `${value}`, qos, true);
      answers.push(answer);
      if (qos === 2) releases.set(topic, answer);
      if (releases.size === 15) await Promise.all(releases.values()).then(() => releases.clear());
    }
    if (random.chance(0.2)) await new Promise((resolve) => setImmediate(resolve));
  }
  await Promise.all([...answers, ...subscribers.filter(({ asked }) => asked === 0).map(subscribe)]);
  for (const each of subscribers) {
    await until(`${each.name} to end on the last values`, () => {
      const last = check(each);
      return [...values].every(([topic, value]) => last.get(topic) === value);
    });
  }
  for (const each of subscribers) {
    await each.client.leave(0);
    check(each);
  }
  await Promise.all([...values.keys()].map((topic) => publishers[0].publish(topic, "", 1, true)));
}

const STORES: Readonly<Record<string, BrokerOptions>> = {
  memory: { provider: "memory" },
  sqlite: {},
  "waiting values": { broker: "retained: {qos0_commit_interval: 1s}" },
  "commit interval": {
    providerKeys: "publish_commit_interval: 2ms\npublish_commit_max_records: 1000",
  },
};

for (const [provider, config] of Object.entries(STORES)) {
  Deno.test(`D17.13 every subscriber ends on the last retained value, in order, with none missing or twice (${provider})`, async () => {
    const random = seeded(`retained race ${provider}`);
    await using broker = await BrokerProcess.start((place) =>
      configurationText(place, { ...config, logLevel: "error" })
    );
    const publishers = await Promise.all(
      Array.from(
        { length: PUBLISHERS },
        (_, i) => EagerClient.connected(broker.port, { clientId: `writer ${i}` }),
      ),
    );
    for (let step = 0; step < STEPS; step += ROUND_STEPS) {
      await round(broker.port, random, publishers);
    }
    for (const publisher of publishers) await publisher.leave();
  });
}
