/** What applications ordinarily do. Each scenario names the messages that both brokers owe. */
import assert from "node:assert/strict";
import { openRelay } from "./relay.ts";
import type { Message, Run } from "./run.ts";

/** The steps that all runs of a scenario take together. */
interface SharedSteps {
  restart(): Promise<void>;
  breakDisk(state: "full" | "read-only"): Promise<void>;
  repairDisk(): Promise<void>;
}

export interface Scenario {
  readonly name: string;
  /** No broker keeps QoS 0 messages for a client that is away. */
  readonly lowestQos?: number;
  /** Only MQTT 5 can refuse a publish, and so take it out of a buffer. */
  readonly lowestLevel?: number;
  /** All runs of such a scenario call `restart`, and share one restart of the brokers. */
  readonly restarts?: boolean;
  /** Its runs on one broker share topics if their QoS is equal, and `publish` only once. */
  readonly sharesTopics?: boolean;
  play(run: Run, steps: SharedSteps): Promise<void>;
}

/** A `*` in the topic becomes the number of the message. */
function numbered(count: number, topic: string, word = "reading"): Message[] {
  return Array.from({ length: count }, (_, number) => (
    { topic: topic.replace("*", `${number}`), payload: `${word} ${number}` }
  ));
}

/** The period is a prime, so that a block in the wrong place shows. */
const PHOTO = Array.from({ length: 200_000 }, (_, at) => String.fromCharCode(at % 251)).join("");

/** It counts what the application gave its library, whatever the broker has acknowledged. */
function bufferThrough(state: "full" | "read-only"): Scenario {
  return {
    name: `a publisher's buffer through a ${state} disk`,
    lowestQos: 1,
    lowestLevel: 5,
    async play(run, { breakDisk, repairDisk }) {
      const start = () => run.start("reader", ["hall/#"], { durable: true });
      await run.stop(await start());
      const meter = await run.start("meter", [], { durable: true, will: "hall/gone" });
      await breakDisk(state);
      const messages = numbered(run.variant.qos === 2 ? 20 : 50, "hall/heat");
      await run.publishFrom(meter, messages);
      await run.broker.failedToStore?.(meter.id);
      await repairDisk();
      await run.expect(await start(), messages);
    },
  };
}

const ON_SOUND_DISKS: readonly Scenario[] = [{
  name: "overlapping filters",
  async play(run) {
    const reader = await run.start("reader", ["hall/#", "+/heat"]);
    const messages = ["hall/heat", "hall/door", "yard/heat"].flatMap((topic) => numbered(5, topic));
    await run.publish([...numbered(1, "yard/door"), ...messages]);
    await run.expect(reader, messages);
  },
}, {
  name: "a filter edited between two runs of a durable session",
  async play(run) {
    await run.stop(await run.start("reader", ["hall/#"], { durable: true }));
    const reader = await run.start("reader", ["+/heat"], { durable: true });
    const messages = [...numbered(5, "hall/heat"), ...numbered(5, "yard/heat")];
    await run.publish([...numbered(1, "hall/door"), ...messages]);
    await run.expect(reader, messages);
  },
}, {
  name: "500 retained messages",
  sharesTopics: true,
  async play(run) {
    const messages = numbered(500, "state/*");
    await run.publish(messages, { retain: true });
    await run.expect(await run.start("reader", ["state/#"], { filtersLast: true }), messages);
  },
}, {
  name: "a backlog that waits at a reconnect",
  sharesTopics: true,
  lowestQos: 1,
  async play(run) {
    const start = () => run.start("reader", ["hall/#"], { durable: true });
    await run.stop(await start());
    const messages = numbered(100, "hall/heat");
    await run.publish(messages);
    await run.expect(await start(), messages);
  },
}, {
  name: "a burst",
  sharesTopics: true,
  async play(run) {
    const reader = await run.start("reader", ["hall/#"]);
    const messages = numbered(300, "hall/heat");
    await run.publish(messages);
    await run.expect(reader, messages);
  },
}, {
  name: "a burst from the application",
  async play(run) {
    const writer = await run.start("writer", ["hall/#"]);
    // Several libraries ignore Receive Maximum, and mosquitto refuses a 21st open QoS 2 publish.
    const messages = numbered(run.variant.qos === 2 ? 20 : 100, "hall/heat");
    await run.publishFrom(writer, messages);
    await run.expect(writer, messages);
  },
}, {
  name: "a payload of 200 kB and an empty one",
  async play(run) {
    const reader = await run.start("reader", ["camera"]);
    const messages = [PHOTO, "", "after"].map((payload) => ({ topic: "camera", payload }));
    await run.publishFrom(reader, messages);
    await run.expect(reader, messages);
  },
}, {
  name: "request and response",
  async play(run) {
    const server = await run.start("server", ["requests"]);
    const caller = await run.start("caller", ["answers"]);
    for (const { topic, payload } of numbered(3, "requests", "question")) {
      // Before MQTT 5 the two sides agree on the topic of the answers.
      const properties = run.variant.level === 5
        ? { responseTopic: "answers", correlationData: `\0\xff${payload}` }
        : {};
      await run.publishFrom(caller, [{ topic, payload, ...properties }]);
      await run.expect(server, [{ topic, payload }]);
      const { responseTopic, correlationData } = run.arrivals.at(-1)!;
      assert.equal(responseTopic, properties.responseTopic);
      const answer = { topic: "answers", payload: `answer to ${payload}`, correlationData };
      await run.publishFrom(server, [answer]);
      await run.expect(caller, [answer]);
      assert.equal(run.arrivals.at(-1)!.correlationData, properties.correlationData);
    }
  },
}, {
  name: "a shared subscription",
  async play(run) {
    const start = (instance: number) => run.start("worker", ["$share/crew/jobs/+"], { instance });
    await start(1);
    const workers = await start(2);
    const jobs = numbered(20, "jobs/*");
    await run.publish(jobs);
    await run.expect(workers, jobs);
  },
}, {
  name: "a Will",
  async play(run) {
    const reader = await run.start("reader", ["status/+"]);
    await run.stop(await run.start("polite", [], { will: "status/polite" }));
    using relay = await openRelay(run.broker, run.variant.transport);
    const lost = await run.start("lost", [], { will: "status/lost", port: relay.port });
    relay.cut();
    await run.expect(reader, [{ topic: "status/lost", payload: "gone" }]);
    await run.abandon(lost);
  },
}, {
  name: "a restart of the broker",
  lowestQos: 1,
  restarts: true,
  async play(run, { restart }) {
    const start = (role: string) => run.start(role, ["hall/#"], { durable: true });
    await run.stop(await start("absent"));
    const reader = await start("reader");
    const screen = await run.start("screen", ["yard/#"]);
    const [before, meanwhile, after] = ["before", "meanwhile", "after"]
      .map((word) => numbered(5, "hall/heat", word));
    await run.publish(before);
    await run.expect(reader, before);
    run.disconnectDevice();
    await restart();
    await run.publish(meanwhile);
    await run.expect(reader, meanwhile);
    await run.subscribed(screen);
    const news = numbered(5, "yard/heat");
    await run.publishFrom(reader, [...after, ...news]);
    await run.expect(reader, after);
    await run.expect(screen, news);
    await run.expect(await start("absent"), [...before, ...meanwhile, ...after]);
  },
}];

export const SCENARIOS = [...ON_SOUND_DISKS, bufferThrough("full"), bufferThrough("read-only")];
