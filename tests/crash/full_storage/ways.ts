/**
 * Every way to publish and to begin a session, and what becomes of it at a provider's `max_bytes`.
 *
 * - `told`: the client learns that it was refused, or that its session will not be kept.
 * - `kept`: the promise holds after there is room again and the broker has been killed.
 * - `nothing promised`: the client asked for no storage, and stays connected.
 */
import assert from "node:assert/strict";
import { until } from "../../support/wait.ts";
import { EXCHANGE_TYPES, FullSite, type Storage, type Version } from "./site.ts";
import * as steps from "./steps.ts";

type Verdict = "told" | "kept" | "nothing promised";
type Way = readonly [name: string, atMaxBytes: Verdict, steps: steps.Steps];

const VERSIONS: readonly Version[] = ["3.1", "3.1.1", "5"];

/** Destinations whose write a publish needs, with a topic of each. */
const STORES = Object.entries({
  "an append channel": "events/a",
  "a latest channel": "state/a",
  "a queue channel": "jobs/a",
  "a table": "meter/a",
  "a bound AMQP queue": "orders/a",
});
const RETAINED = ["a retained value", "status/a"];
const BRIDGE = ["a bridge's buffer", "up/a"];
const SESSIONS = Object.entries({ "a stored session": "away/a", "a stored group": "group/a" });

/** Each is an exchange and a routing key. */
const AMQP_ROUTES: readonly (readonly [to: string, exchange: string, key: string])[] = [
  ["a queue by the default exchange", "", "orders"],
  ["a queue channel by the default exchange", "", "printing"],
  ...EXCHANGE_TYPES.map((type) => [`a queue by a ${type} exchange`, type, "orders"] as const),
  ["an exchange behind another", "direct", "onward"],
  ["an exchange behind amq.topic", "amq.topic", "onward"],
  ["amq.topic behind another exchange", "topic", "orders.back"],
  ...[...STORES, BRIDGE].map(([to, topic]) =>
    [`${to} by amq.topic`, "amq.topic", topic.replace("/", ".")] as const
  ),
];

const READINGS: Readonly<Record<string, steps.Reading>> = {
  "an ordinary topic at QoS 1": { filter: "plant/*", topic: "plant/*", qos: 1 },
  "an ordinary topic at QoS 2": { filter: "plant/*", topic: "plant/*", qos: 2 },
  "an append channel": { filter: "events/*", topic: "events/*", qos: 1 },
  "a latest channel": { filter: "state/*", topic: "state/*", qos: 1 },
  "a group on an ordinary topic": { filter: "$share/g/plant/*", topic: "plant/*", qos: 1 },
  "a group on an append channel": { filter: "$share/g/events/*", topic: "events/*", qos: 1 },
};
const JOBS: steps.Reading = { filter: "$saguin/queue/work", topic: "work/*", qos: 1 };

/** The AMQP publishes come first, because storage is emptied and filled again after some of them. */
function* ways(): Iterable<Way> {
  for (const mode of ["without confirms", "with confirms", "in a transaction"] as const) {
    for (const [to, exchange, key] of AMQP_ROUTES) {
      yield [`AMQP ${mode} to ${to}`, "told", steps.amqpPublish(mode, exchange, key)];
    }
    for (const [to, topic] of SESSIONS) {
      const publish = steps.amqpPublish(mode, "amq.topic", topic.replace("/", "."));
      yield [`AMQP ${mode} to ${to}`, "told", publish];
    }
  }
  for (
    const [to, key, verdict] of [
      ["an append channel", "events.a", "told"],
      ["a table", "meter.a", "told"],
      ["a bound AMQP queue", "orders.a", "nothing promised"],
      ["a stored session", "away.a", "nothing promised"],
    ] as const
  ) {
    const publish = steps.amqpPublish("without confirms", "amq.topic", key, 1);
    yield [`transient AMQP without confirms to ${to}`, verdict, publish];
  }

  for (const [to, topic] of [...STORES, RETAINED, BRIDGE, ...SESSIONS]) {
    for (const version of VERSIONS) {
      for (const [qos, verdict] of (["nothing promised", "told", "told"] as const).entries()) {
        const publish = steps.mqttPublish(version, qos, topic);
        yield [`MQTT ${version} at QoS ${qos} to ${to}`, verdict, publish];
      }
    }
    for (const qos of [1, 2]) {
      yield [`HTTP at QoS ${qos} to ${to}`, "told", steps.httpPublish(qos, topic)];
    }
  }
  yield ["an inbound bridge", "kept", steps.inboundBridge];
  yield ["a new durable AMQP queue", "told", steps.amqpQueue];

  for (const version of VERSIONS) {
    const verdict = version === "5" ? "told" : "kept";
    for (const [what, reading] of Object.entries(READINGS)) {
      const name = `a session of MQTT ${version} that reads ${what}`;
      yield [`${name}, and leaves`, verdict, steps.session(version, reading, false)];
      yield [`${name}, and stays`, verdict, steps.session(version, reading, true)];
    }
    const newWill = `the Will of a new MQTT ${version} session`;
    yield [`${newWill} that is durable`, "told", steps.armedWill(version, false)];
    yield [`${newWill} that is clean`, "kept", steps.armedWill(version, true)];
  }
  yield ["a session of MQTT 3.1.1 that works on jobs", "kept", steps.session("3.1.1", JOBS, false)];

  for (const [qos, version] of VERSIONS.entries()) {
    const name = `a Will of MQTT ${version} at QoS ${qos} that falls due`;
    yield [`${name} as a retained value`, "kept", steps.dueWill(version, qos, "status")];
    yield [`${name} in a channel`, "kept", steps.dueWill(version, qos, "state")];
  }
}

/** Takes every way in full storage, makes room, kills the broker, and checks what was accepted. */
export async function takeEveryWay(storage: Storage): Promise<void> {
  // The broker's own alerts are written at times of their own, and can leave a gap for a session.
  const options = { alerts: "broker: false", ...storage.options };
  await using site = await FullSite.start({ ...storage, options });
  const attempts = [];
  for (const [name, verdict, prepare] of ways()) {
    attempts.push({ name, verdict, attempt: await prepare(site) });
  }
  await site.fill();
  const accepted = new Map<string, steps.Accepted>();
  for (const { name, verdict, attempt } of attempts) {
    const outcome = await named(name, attempt);
    if (typeof outcome === "object") accepted.set(name, outcome);
    const came = typeof outcome === "object" ? "kept" : outcome;
    // A full disk permits no loss. Whether a session is refused depends on the disk's reserve.
    if (storage.disk !== undefined) assert.notEqual(came, "dropped and counted", name);
    else assert.equal(came, verdict, `${name}: ${came}`);
  }
  const problem = () => site.problem("unstored_sessions");
  if (storage.disk === undefined) {
    // The losses of which an AMQP publisher without confirms was told are counted.
    assert.equal(await site.dropped(), SESSIONS.length);
    assert.match(await problem() ?? "", /^25 durable sessions are not stored/);
  }

  await site.makeRoom();
  for (const [name, { withRoom }] of accepted) await named(name, withRoom);
  for (const [name, { caughtUp }] of accepted) await named(name, caughtUp);
  await until("the sessions to be stored", async () => await problem() === undefined);
  await site.killAndStart();
  for (const [name, { kept }] of accepted) await named(name, kept);
}

async function named<T>(name: string, step: () => Promise<T> = () => Promise.resolve(undefined!)) {
  try {
    return await step();
  } catch (cause) {
    throw new Error(name, { cause });
  }
}
