/** Plays each step of a history on a channel's topics, and with twin clients on ordinary topics. */
import type { TestBroker } from "../model/test_broker.ts";
import { ANSWER_MS, sleep } from "../support/wait.ts";
import { Client } from "./client.ts";
import type { Filter, History, ReaderOptions, Step, Wait } from "./histories.ts";
import { ReaderRules, type Reason, Violation } from "./rules.ts";

/** The channels are named after their `start`. */
export const OPTIONS = {
  channels: "floor: {type: append}\ntail: {type: append, start: tail}",
  limits: "max_session_expiry: 24h",
};

const PUBLISHER: ReaderOptions = {
  level: 4,
  clean: true,
  receiveMaximum: 1,
  acknowledges: "at once",
};
/** A broker in this process that has not answered after so many turns never will. */
const MOST_TURNS = 5_000;
/** A publish that is unanswered after so many turns may be waiting for `store_after`. */
const PATIENT_TURNS = 20;
/** A publisher has at most so many rounds of topics in flight, to keep the Receive Maximum. */
const ROUNDS_IN_FLIGHT = 5;

export class Play {
  /** The steps, and what the channel's readers received during each. */
  readonly trace: string[] = [];
  /** The reason for each message that was demanded. */
  readonly demanded: Reason[] = [];
  readonly #readers: ReaderRules[];
  readonly #publishers: Client[];
  readonly #clients: Client[];
  /** True if the test moves the broker's clock, and knows when the broker is at rest. */
  readonly #simulated: boolean;

  constructor(
    private readonly broker: TestBroker,
    private readonly history: History,
    private readonly kill: "crash" | "restart" = "crash",
  ) {
    const { start, readers } = history;
    const [channel, plain] = [start, `twin-${start}`].map((root) => ({ root, messages: [] }));
    this.#simulated = broker.slackMs === 0;
    this.#publishers = [channel, plain].map((side) => new Client(broker, side, "pub", PUBLISHER));
    this.#readers = readers.map((options, i) =>
      new ReaderRules(
        new Client(broker, channel, `reader${i}`, options, this.trace),
        new Client(broker, plain, `reader${i}`, options),
        start,
      )
    );
    this.#clients = [...this.#publishers, ...readers.flatMap((_, i) => this.#pair(i))];
  }

  /** Returns the first rule that the broker broke. */
  async run(): Promise<Violation | undefined> {
    try {
      for (const [i, step] of this.history.steps.entries()) {
        this.trace.push(`step ${i + 1}: ${step.do}`);
        await this.#step(step);
        this.#check();
      }
      this.trace.push("the end: all catch up");
      for (const who of this.#readers.keys()) {
        await this.#finishBatches(who);
        await this.#catchUp(who);
      }
      await this.broker.settle();
      this.#check();
    } catch (error) {
      if (error instanceof Violation) return error;
      throw error;
    } finally {
      for (const client of this.#clients) client.cut();
    }
  }

  async #step(step: Step): Promise<void> {
    switch (step.do) {
      case "publish": {
        const pair = await this.#online(step.by === null ? this.#publishers : this.#pair(step.by));
        for (let round = 1; round <= step.each; round++) {
          for (const client of pair) {
            for (const topic of step.topics) {
              client.publish(topic, step.qos, step.retain, step.expiry);
            }
          }
          if (round % ROUNDS_IN_FLIGHT === 0) await this.#wait("answer", pair);
        }
        // A durable session would have to finish its publishes on the next connection.
        if (step.by !== null) await this.#wait("answer", pair);
        return await this.#wait(step.wait, pair);
      }
      case "subscribe":
        return await this.#subscribe(step, step.filters, step.identifier);
      case "repeat": {
        const filters = this.#rules(step.who).reader.journal.subscribed
          .map(({ versions }) => ({ ...versions.at(-1)!, ...step.change }));
        if (filters.length > 0) await this.#subscribe(step, filters, false);
        return;
      }
      case "unsubscribe":
      case "acknowledge": {
        const pair = await this.#online(this.#pair(step.who));
        for (const client of pair) client[step.do](step.which);
        return await this.#wait(step.wait, pair);
      }
      case "connect":
        return await this.#wait("rest", await this.#online(this.#pair(step.who)));
      case "disconnect": {
        const pair = await this.#resendable(this.#pair(step.who));
        for (const client of pair) client.disconnect();
        return await this.#wait("answer", pair);
      }
      case "cut": {
        const pair = await this.#resendable(this.#pair(step.who));
        for (const client of pair) client.deaf = true;
        await this.broker.turns(step.turns);
        for (const client of pair) client.cut();
        return;
      }
      case "stop acknowledging":
        for (const client of this.#pair(step.who)) client.acknowledges = "late";
        return;
      case "catch up":
        return await this.#catchUp(step.who);
      case "pass":
        return await this.#pass(step.seconds);
      case "kill":
        await this.#resendable(this.#clients);
        await this.broker.turns(step.turns);
        for (const client of this.#clients) client.expectKill();
        return await this.broker[this.kill](step.downSeconds * 1000);
    }
  }

  #rules(who: number): ReaderRules {
    return this.#readers[who % this.#readers.length];
  }

  #pair(who: number): Client[] {
    const { reader, twin } = this.#rules(who);
    return [reader, twin];
  }

  async #online(pair: Client[]): Promise<Client[]> {
    const offline = pair.filter(({ online }) => !online);
    for (const client of offline) await client.connect();
    await this.#wait("answer", offline);
    return pair;
  }

  async #resendable(clients: Client[]): Promise<Client[]> {
    await this.#wait("answer", clients.filter(({ canResend }) => !canResend));
    return clients;
  }

  async #subscribe(
    { who, singly, wait }: { who: number; singly: boolean; wait: Wait },
    filters: Filter[],
    identifier: boolean,
  ): Promise<void> {
    const pair = await this.#online(this.#pair(who));
    for (const packet of singly ? filters.map((each) => [each]) : [filters]) {
      for (const client of pair) client.subscribe(packet, identifier);
      await this.#wait(wait, pair);
    }
  }

  async #pass(seconds: number): Promise<void> {
    await this.broker.settle();
    if (!this.#simulated) return;
    await this.broker.pass(seconds * 1000);
    for (const { reader } of this.#readers) if (reader.idle) reader.journal.idle.push(reader.now());
  }

  /** The reader acknowledges everything, and must then have all that it is owed. */
  async #catchUp(who: number): Promise<void> {
    const [rules, pair] = [this.#rules(who), await this.#online(this.#pair(who))];
    for (const client of pair) {
      client.acknowledges = "at once";
      client.acknowledge("all");
    }
    await this.#wait("rest", this.#clients);
    if (!this.#simulated) await this.#until(() => rules.missing() === undefined);
    else if (rules.missing() !== undefined) await this.broker.pass(1000);
    const missing = rules.missing();
    if (missing !== undefined) throw missing;
    this.demanded.push(...rules.owed().map(({ reason }) => reason));
    for (const client of pair) client.acknowledges = client.options.acknowledges;
  }

  /** A reader that waits for a full batch must not wait for a broker that waits for the reader. */
  async #finishBatches(who: number): Promise<void> {
    const rules = this.#rules(who);
    if (!this.#simulated || rules.reader.acknowledges !== "in batches") return;
    await this.#wait("rest", await this.#online(this.#pair(who)));
    if (rules.missing("arrivals") !== undefined) await this.broker.pass(65_000);
    const missing = rules.missing("arrivals");
    if (missing === undefined) return;
    this.trace.push("after 65 seconds, the incomplete batch is acknowledged");
    await this.#catchUp(who);
    throw new Violation("stalled by an incomplete batch", missing.message);
  }

  async #wait(wait: Wait, clients: Client[]): Promise<void> {
    if (wait === "nothing") return;
    await this.#until(() => clients.every(({ answered }) => answered));
    const waiting = clients.find(({ answered }) => !answered);
    if (waiting) throw new Violation("no answer", `${waiting.name} of ${waiting.side.root}`);
    if (wait === "rest" && this.#simulated) await this.broker.settle();
  }

  /** Gives up in the end, so that the caller can say what is wrong. */
  async #until(done: () => boolean): Promise<void> {
    if (this.#simulated) {
      for (let turns = 1; turns <= MOST_TURNS && !done(); turns++) {
        await this.broker.turns(1);
        if (turns % PATIENT_TURNS === 0 && !done()) await this.broker.passStoreAfter();
      }
      return;
    }
    const end = performance.now() + ANSWER_MS;
    for (let ms = 1; performance.now() < end && !done(); ms++) await sleep(ms);
  }

  #check(): void {
    for (const { surprises: [first], name, side } of this.#clients) {
      if (first) throw new Violation("unexpected answer", `${name} of ${side.root}: ${first}`);
    }
    for (const rules of this.#readers) rules.checkArrivals();
  }
}
