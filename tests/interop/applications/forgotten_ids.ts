/** A real client holds QoS 2 packet identifiers while the broker's data goes back. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { BrokerProcess, configurationText, runToEnd } from "../../support/broker_process.ts";
import type { Level } from "../../support/mqtt_bytes.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { lastFlush } from "../sqlite/card.ts";
import { writeCertificates } from "./brokers.ts";
import { build, Driver } from "./driver.ts";
import { WatchingRelay } from "./watching_relay.ts";

export interface Subscriber {
  readonly name: string;
  readonly levels: readonly number[];
  readonly build?: readonly string[];
  /** A driver, or a function for a program that takes its settings as arguments. */
  readonly command:
    | readonly string[]
    | ((id: string, port: number, level: Level, filters: string[]) => string[]);
}

/** The first is in a channel. */
const TOPICS = ["orders/valve", "plain/valve"];
const LEVELS: readonly Level[] = [4, 5];
const HELD_OF_A_TOPIC = 3;
/** It is below the broker's Receive Maximum. */
const PUBLISHES_AT_ONCE = 50;

async function saguin(...args: string[]): Promise<void> {
  const { code, stderr } = await runToEnd(args);
  assert.equal(code, 0, stderr);
}

/** Each fixes the state to go back to, and returns a function that ends the broker and brings it back. */
const WAYS = {
  async "a power cut"(broker: BrokerProcess) {
    const putBack = await lastFlush(broker, broker.database);
    return () => broker.kill().then(putBack);
  },
  async "--restore"(broker: BrokerProcess) {
    const copy = `${broker.directory}/backup.db`;
    await saguin("--backup", broker.database, copy);
    // mosquitto_sub would exit at the DISCONNECT of an orderly stop.
    return () => broker.kill().then(() => saguin("--restore", copy, broker.database));
  },
};

/** Publishes `count` messages on each topic in bursts, and returns the payloads of one topic. */
async function publish({ port }: BrokerProcess, word: string, count: number): Promise<string[]> {
  using writer = await WireClient.connected(port);
  const payloads = Array.from({ length: count }, (_, n) => `${word}-${n}`);
  const due = payloads.flatMap((payload) => TOPICS.map((topic) => ({ topic, payload, qos: 2 })));
  while (due.length > 0) {
    const burst = due.splice(0, PUBLISHES_AT_ONCE).map((each, n) => ({ ...each, packetId: n + 1 }));
    for (const message of burst) await writer.publish(message);
    for (const { packetId } of burst) await writer.expectPubrec(packetId);
    for (const { packetId } of burst) await writer.pubrel(packetId);
    for (const _ of burst) await writer.expect("pubcomp");
  }
  return payloads;
}

/** One process of the client, behind its own relay. */
class Application {
  readonly #got: { topic: string; payload: string }[] = [];

  constructor(readonly id: string, readonly driver: Driver, readonly relay: WatchingRelay) {
    driver.listeners.set(id, (_event, [_input, topic, _qos, _retain, payload]) => {
      this.#got.push({ topic, payload: Buffer.from(payload, "hex").toString() });
    });
  }

  /** The payloads on `topic` that begin with `word`. */
  got(topic: string, word: string): string[] {
    return this.#got.filter((each) => each.topic === topic && each.payload.startsWith(word))
      .map(({ payload }) => payload);
  }

  async until(what: string, condition: () => boolean): Promise<void> {
    await until(`${this.id} ${what}`, () => {
      assert.ok(this.driver.running, `${this.id} has ended:\n${this.driver.output.join("\n")}`);
      return condition();
    });
  }

  /** Waits for a message on every topic, and for the answers to all PUBRELs. */
  reaches(payload: string): Promise<void> {
    return this.until(
      `to get ${payload} and to answer`,
      () =>
        TOPICS.every((topic) => this.got(topic, payload).length > 0) &&
        this.relay.unanswered.size === 0,
    );
  }
}

async function goBack({ command, levels }: Subscriber, way: keyof typeof WAYS, directory: string) {
  await using stack = new AsyncDisposableStack();
  const channels = "orders: {type: append}";
  const broker = stack.use(
    await BrokerProcess.start((place) => configurationText(place, { channels })),
  );
  const applications: Application[] = [];
  for (const level of LEVELS.filter((each) => levels.includes(each))) {
    const id = `level-${level}`;
    const relay = stack.use(await WatchingRelay.open(broker.port, level));
    const isDriver = typeof command !== "function";
    const program = isDriver ? command : command(id, relay.port, level, TOPICS);
    const driver = stack.use(new Driver(program, directory, "unchecked"));
    applications.push(new Application(id, driver, relay));
    if (isDriver) await driver.send(["start", id, "tcp", relay.port, level, 1, 2, "-", ...TOPICS]);
  }
  for (const each of applications) {
    await each.until("to subscribe", () => each.relay.subscriptions >= TOPICS.length);
  }
  const [early] = await publish(broker, "early", 1);
  for (const each of applications) {
    const { held, unanswered } = each.relay;
    await each.reaches(early);
    await each.until("to finish its exchanges", () => held.size + unanswered.size === 0);
  }

  const lose = await WAYS[way](broker);
  for (const { relay } of applications) relay.withhold();
  await publish(broker, "lost", HELD_OF_A_TOPIC);
  for (const each of applications) {
    const { held } = each.relay;
    await each.until("to hold identifiers", () => held.size === HELD_OF_A_TOPIC * TOPICS.length);
  }
  await lose();
  await broker.startAgain();

  // The first messages wait for the client, and the others meet its first connection.
  const payloads = await publish(broker, "new-waiting", 60);
  for (const { relay } of applications) relay.pass();
  for (const each of applications) await each.until("to return", () => each.relay.connections > 1);
  payloads.push(...await publish(broker, "new-live", 140), ...await publish(broker, "new-last", 1));
  for (const each of applications) {
    const { id, relay } = each;
    await each.reaches(payloads.at(-1)!);
    for (const topic of TOPICS) {
      assert.deepEqual(each.got(topic, "new"), payloads, `${id} lacks or repeats some of ${topic}`);
    }
    assert.equal(relay.connections, 2, `${id} did not stay connected`);
  }
  for (const { id, relay } of applications) {
    assert.ok(relay.unknownPubrels > HELD_OF_A_TOPIC * TOPICS.length, `${id} knew every PUBREL`);
  }
}

/** Runs one step for each way back, with MQTT 3.1.1 and 5 side by side. */
export async function holdIdentifiers(test: Deno.TestContext, client: Subscriber): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const directory = Deno.makeTempDirSync({ prefix: "saguin-applications-" });
  stack.defer(() => Deno.remove(directory, { recursive: true }));
  // Some drivers read the authority's certificate even without TLS.
  writeCertificates(directory);
  if (client.build) await build(client.build, directory);
  for (const way of Object.keys(WAYS) as (keyof typeof WAYS)[]) {
    await test.step(`after ${way}`, () => goBack(client, way, directory));
  }
}
