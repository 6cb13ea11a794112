/** The keys of AMQP: what they resolve to, and what is refused. */
import assert from "node:assert/strict";
import { accepted, broker, findings, load } from "./support.ts";
import { SCHEMA } from "../../src/config/table/schema.ts";
import { documentWith } from "./samples.ts";

const LISTENER = ["amqp:", "  listen:", "    tcp:", "      address: 127.0.0.1:5672"];

function amqp(...lines: readonly string[]): string {
  return broker("amqp:", ...lines.map((line) => `  ${line}`));
}

Deno.test("a listener alone gives AMQP every default of the table", () => {
  assert.equal(accepted(load(broker())).amqp, undefined);
  assert.deepEqual(accepted(load(broker(...LISTENER))).amqp, {
    listeners: [{
      kind: "tcp",
      name: "tcp",
      path: "broker.amqp.listen.tcp",
      address: { host: "127.0.0.1", port: 5672, text: "127.0.0.1:5672" },
      tls: undefined,
      passwordFile: undefined,
      allowAnonymous: true,
    }],
    storage: "disk",
    vhost: "/",
    definitionsFile: undefined,
    channelMax: 2_047,
    frameMax: 131_072,
    heartbeatMs: 60_000,
    handshakeTimeoutMs: 10_000,
    maxReady: 2_000_000,
    maxReadyBytes: undefined,
    maxMessageSize: 67_108_864,
    maxUnacked: 65_535,
    consumerTimeoutMs: undefined,
    maxObjects: 50_000,
    publishBatch: 256,
    outboundHighWater: 1_048_576,
    crossing: true,
    whenFull: "refuse",
    dottedLevels: "check",
    requeueCountsAttempt: true,
    closeWhenSessionsFull: true,
    transientQos: 0,
  });
});

Deno.test("every key of AMQP reaches the broker", () => {
  const { amqp } = accepted(load(broker(
    ...LISTENER,
    "  vhost: plant",
    "  channel_max: 10",
    "  frame_max: 4KiB",
    "  heartbeat: none",
    "  handshake_timeout: 3s",
    "  max_ready: 5",
    "  max_message_size: 2MiB",
    "  max_ready_bytes: 1MiB",
    "  max_unacked: 7",
    "  consumer_timeout: 30m",
    "  max_objects: 8",
    "  publish_batch: 9",
    "  outbound_high_water: 64KiB",
    "  crossing: false",
    "  when_full: skip",
    "  dotted_levels: route",
    "  requeue_counts_attempt: false",
    "  close_when_sessions_full: false",
    "  transient_qos: 1",
  )));
  const { listeners: _, storage: __, ...rest } = amqp!;
  assert.deepEqual(rest, {
    vhost: "plant",
    definitionsFile: undefined,
    channelMax: 10,
    frameMax: 4_096,
    heartbeatMs: undefined,
    handshakeTimeoutMs: 3_000,
    maxReady: 5,
    maxMessageSize: 2_097_152,
    maxReadyBytes: 1_048_576,
    maxUnacked: 7,
    consumerTimeoutMs: 1_800_000,
    maxObjects: 8,
    publishBatch: 9,
    outboundHighWater: 65_536,
    crossing: false,
    whenFull: "skip",
    dottedLevels: "route",
    requeueCountsAttempt: false,
    closeWhenSessionsFull: false,
    transientQos: 1,
  });
});

Deno.test("an address that others reach needs a password file or a written allow_anonymous", () => {
  for (const address of [":5672", "0.0.0.0:5672", "192.0.2.1:5672"]) {
    const listener = (...keys: string[]) =>
      amqp("listen:", "  tcp:", `    address: ${address}`, ...keys.map((key) => `    ${key}`));
    const isOpen = (...keys: string[]) =>
      accepted(load(listener(...keys))).amqp!.listeners[0].allowAnonymous;
    assert.deepEqual([isOpen(), isOpen("allow_anonymous: true")], [false, true]);
  }
  for (const address of ["127.0.0.1:5672", "[::1]:5672", "localhost:5672"]) {
    assert.deepEqual(findings(load(amqp("listen:", "  tcp:", `    address: "${address}"`))), []);
  }
  const [refused] = findings(
    load(amqp("listen:", "  tcp:", "    address: 127.0.0.1:5672", "    allow_anonymous: false")),
  );
  assert.ok(refused?.includes("admits nobody"), refused);
});

Deno.test("C3 a memory provider cannot keep AMQP", () => {
  const [finding, ...others] = findings(load(broker(...LISTENER, "  storage: ram")));
  assert.ok(finding?.includes("is a memory provider, which could not keep a durable queue"));
  assert.deepEqual(others, []);
});

Deno.test("an AMQP block without a listener listens on loopback", () => {
  const { listeners } = accepted(load(amqp("vhost: /"))).amqp!;
  assert.deepEqual(listeners.map(({ address }) => address.text), ["127.0.0.1:5672"]);
});

Deno.test("actions of operators need a password file", () => {
  const key = SCHEMA.find(({ path }) => path === "broker.operations.actions")!;
  assert.match(findings(load(documentWith(key, "true", undefined, {}))).join(), /lets nobody act/);
});
