/** The order of Sparkplug messages in a bridge's lane and outbox, against a model of the peer. */
import assert from "node:assert/strict";
import { setImmediate as nextTurn } from "node:timers/promises";
import * as fc from "fast-check";
import { BridgeContext } from "../../src/bridge/context.ts";
import { BridgeOutbox } from "../../src/bridge/outbound/outbox.ts";
import type { SequenceNumbers } from "../../src/broker/peers/topic_order.ts";
import { Reason } from "../../src/broker/refusals/reason.ts";
import { PacketType } from "../../src/mqtt/packet.ts";
import { retainedText } from "../../src/storage/notes/rows.ts";
import type { Message, QoS } from "../../src/storage/record.ts";

const PEERS = ["saguin", "MQTT 5", "MQTT 3.1.1"] as const;
const WINDOW = 6;
const TOPICS = [
  { topic: "spBv1.0/g/DDATA/n/guarded" },
  { topic: "north/spBv1.0/g/DDATA/n/vat" },
  { topic: "spBv1.0/g/NDATA/n", localTopic: "line/n" },
  { topic: "site/g/NDEATH/n", localTopic: "spBv1.0/g/NDEATH/n" },
  { topic: "plain/a" },
];
const [GUARDED, VAT, NODE, DEATH, PLAIN] = TOPICS.keys();

interface Sent {
  readonly n: number;
  readonly qos: QoS;
  readonly packetId: number;
  readonly turn?: SequenceNumbers;
}

/** A bridge with one stored lane, and a peer that acts only when the test says so. */
class Model {
  /** The topic of each message. A message is known by its place here. */
  readonly topics: number[] = [];
  readonly unfinished = new Set<number>();
  /** What the peer has passed on, without repeats. */
  readonly delivered = new Set<number>();
  /** What is on its way to the peer. A number is a PUBREL. */
  up: (Sent | number)[] = [];
  down: { type: number; packetId: number; code: number }[] = [];
  refuses = (_topic: number): number => 0;
  readonly #held = new Map<number, number>();
  readonly #turns = new Set<number>();
  readonly #deps: BridgeContext;
  readonly #outbox: BridgeOutbox;
  readonly #lane;

  constructor(
    readonly peer: (typeof PEERS)[number],
    written?: number,
    { isDefaultBuffer = false } = {},
  ) {
    const settings = {
      inflightPerTopic: written ?? 1,
      wholeWindow: written === undefined,
    };
    this.#deps = new BridgeContext({ ...settings, peers: [{}] } as never, {
      clock: { monotonic: () => 0, wall: () => 0n },
      timers: { after: () => ({ cancel() {} }) },
      log: { warn() {}, error() {} },
    } as never);
    const relays = { labels: (_: unknown, __: unknown, turn: unknown) => ({ turn }) };
    this.#outbox = new BridgeOutbox(this.#deps, relays as never, () => {});
    this.#lane = this.#outbox.lane("#", true);
    this.#lane.wholeWindow = isDefaultBuffer;
  }

  add(topic: number, qos: QoS = 1): void {
    const n = this.topics.push(topic) - 1;
    const message = { ...retainedText("", ""), ...TOPICS[topic], qos, messageId: `${n}` };
    this.unfinished.add(n);
    this.#lane.add({ message, perishable: false, done: () => this.unfinished.delete(n) });
  }

  connect(sessionPresent: boolean): void {
    [this.up, this.down] = [[], []];
    this.#turns.clear();
    if (!sessionPresent) this.#held.clear();
    const publish = (
      { message, qos }: { message: Message; qos: QoS },
      labels: Pick<Sent, "turn"> | undefined,
      packetId: number,
    ) => this.up.push({ n: Number(message.messageId), qos, packetId, turn: labels?.turn });
    const packets = { pubrel: (packetId: number) => this.up.push(packetId) };
    const isSaguin = this.peer === "saguin";
    const terms = { sessionPresent, window: WINDOW, maxQos: 2, retains: true, isSaguin };
    this.#outbox.lost({ kind: "resend", reason: "" });
    this.#outbox.opened(
      { level: this.peer === "MQTT 3.1.1" ? 4 : 5, publish, packets, flush() {} } as never,
      terms as never,
      false,
    );
  }

  /** The peer takes one packet. Like mosquitto, it passes QoS 2 on at the PUBREL. */
  receive(): void {
    const packet = this.up.shift();
    if (packet === undefined) return;
    if (typeof packet === "number") {
      if (this.#held.has(packet)) this.delivered.add(this.#held.get(packet)!);
      this.#held.delete(packet);
      return void this.down.push({ type: PacketType.Pubcomp, packetId: packet, code: 0 });
    }
    const { n, qos, packetId, turn } = packet;
    const isEarly = turn !== undefined && turn.after !== 0 && !this.#turns.has(turn.after);
    const refusal = this.refuses(this.topics[n]);
    // The ACL is asked first, and storage only when it is the message's turn.
    const isOutOfTurn = isEarly && refusal !== Reason.NotAuthorized;
    const code = isOutOfTurn ? Reason.ImplementationSpecificError : refusal;
    this.down.push({ type: qos === 2 ? PacketType.Pubrec : PacketType.Puback, packetId, code });
    if (code !== 0) return;
    if (turn !== undefined) this.#turns.add(turn.own);
    if (qos === 2) this.#held.set(packetId, n);
    else this.delivered.add(n);
  }

  answer(): void {
    const answer = this.down.shift();
    if (answer !== undefined) this.#outbox.answered({ ...answer, properties: {} } as never);
  }

  retryHeld(): void {
    for (const backoff of [...this.#lane.backoffs]) backoff.records.retry();
  }

  get held(): string[] {
    return [...this.#lane.backoffs].map(({ topic }) => topic);
  }

  /** Lets the bridge send, and returns the messages that the peer has yet to take. */
  async send(): Promise<number[]> {
    await nextTurn();
    this.#outbox.pump();
    return this.up.flatMap((packet) => typeof packet === "number" ? [] : packet.n);
  }

  /** Returns the number of packets that the bridge sent until it had no more. */
  async settle(): Promise<number> {
    let packets = 0;
    for (await this.send(); this.up.length + this.down.length > 0; await this.send()) {
      packets += this.up.length;
      assert.ok(packets < 10_000, "the bridge sends for ever");
      while (this.up.length > 0) this.receive();
      while (this.down.length > 0) this.answer();
    }
    return packets;
  }

  assertOrder(...topics: number[]): void {
    const wanted = (n: number) => topics.includes(this.topics[n]);
    assert.deepEqual([...this.delivered].filter(wanted), [...this.topics.keys()].filter(wanted));
  }
}

const steps = fc.array(
  fc.oneof(
    {
      weight: 8,
      arbitrary: fc.tuple(fc.nat(TOPICS.length - 1), fc.constantFrom<QoS>(0, 0, 1, 1, 2)),
    },
    { weight: 8, arbitrary: fc.constantFrom("send", "receive", "receive", "answer", "answer") },
    { weight: 1, arbitrary: fc.constantFrom("resume", "new session") },
  ),
  { minLength: 20, maxLength: 120, size: "max" },
);

/** Towards a saguin, a limit of 1 stands for a chain of any length. */
function limitOf(peer: string, written: number | undefined): number {
  if (written === undefined) return WINDOW;
  return written === 1 && peer === "saguin" ? WINDOW : written;
}

Deno.test("D18.50 Sparkplug messages arrive in order through cuts, and a refusal holds one topic", async () => {
  const cases = fc.record({
    peer: fc.constantFrom(...PEERS),
    written: fc.constantFrom(undefined, 1, 2, 20),
    refusal: fc.constantFrom(0, Reason.NotAuthorized, Reason.QuotaExceeded),
    steps,
  });
  const property = fc.asyncProperty(cases, async ({ peer, written, refusal, steps }) => {
    // MQTT 3.1.1 has no code for a refusal.
    if (peer === "MQTT 3.1.1") refusal = 0;
    const model = new Model(peer, written);
    const limit = limitOf(peer, written);
    let refusals = 0;
    // Storage may refuse one message and have room for the next.
    const passes = () => refusal === Reason.QuotaExceeded && refusals++ % 2 === 1;
    model.refuses = (topic) => topic !== GUARDED || passes() ? 0 : refusal;
    model.connect(false);
    for (const step of steps) {
      if (typeof step !== "string") model.add(...step);
      else if (step === "receive" || step === "answer") model[step]();
      else if (step !== "send") model.connect(step === "resume");
      else {
        const sent = (await model.send()).map((n) => model.topics[n]);
        const counts = [GUARDED, VAT, NODE, DEATH].map((one) => sent.filter((it) => it === one));
        assert.ok(counts.every(({ length }) => length <= limit));
      }
    }
    await model.settle();
    const ordered = [VAT, NODE, DEATH, ...refusal === 0 ? [GUARDED] : []];
    model.assertOrder(...ordered);
    model.assertOrder(PLAIN);
    assert.ok(model.held.every((topic) => topic === TOPICS[GUARDED].topic));

    model.refuses = () => 0;
    model.retryHeld();
    await model.settle();
    assert.equal(model.unfinished.size, 0);
    assert.equal(model.delivered.size, model.topics.length);
    if (peer === "saguin" || limit === 1) model.assertOrder(GUARDED);
  });
  await fc.assert(property, { seed: 1, numRuns: 1_000 });
});

Deno.test("D18.50 Sparkplug messages fill the window, up to a written inflight_per_topic", async () => {
  for (const peer of PEERS) {
    for (const [written, count] of [[undefined, WINDOW], [20, WINDOW], [2, 3], [1, 2]]) {
      const model = new Model(peer, written);
      model.connect(false);
      for (let n = 0; n < 20; n++) model.add(n === 1 ? NODE : VAT, n % 2 as QoS);
      assert.deepEqual(await model.send(), [
        ...Array(limitOf(peer, written) === WINDOW ? WINDOW : count).keys(),
      ]);
    }
  }
});

Deno.test("D18.50 other Sparkplug topics wait at a change of QoS", async () => {
  const model = new Model("MQTT 3.1.1");
  model.connect(false);
  for (const [topic, qos] of [[VAT, 1], [VAT, 2], [NODE, 2], [DEATH, 1]]) model.add(topic, qos);
  assert.deepEqual(await model.send(), [0]);
});

Deno.test("D18.50 a written inflight_per_topic does not slow Sparkplug in the default buffer", async () => {
  const model = new Model("MQTT 5", 1, { isDefaultBuffer: true });
  model.connect(false);
  for (let n = 0; n < 20; n++) model.add(VAT);
  assert.deepEqual(await model.send(), [...Array(WINDOW).keys()]);
});

Deno.test("D18.50 another topic does not queue behind a Sparkplug backlog", async () => {
  for (const written of [undefined, 1]) {
    const model = new Model("MQTT 5", written);
    model.connect(false);
    for (let n = 0; n < 100; n++) model.add(VAT);
    model.add(PLAIN);
    await model.send();
    model.receive();
    model.answer();
    assert.ok((await model.send()).includes(100));
  }
});

Deno.test("D18.50 a cut after an acknowledgement out of order resends Sparkplug in order", async () => {
  const model = new Model("MQTT 5");
  model.connect(false);
  for (const topic of [VAT, NODE, VAT, NODE]) model.add(topic);
  await model.send();
  model.up.splice(0, 2);
  model.receive();
  model.answer();
  model.connect(true);
  assert.deepEqual(await model.send(), [0, 1, 2, 3]);
});

Deno.test("D18.50 a saguin gets one chain across Sparkplug topics", async () => {
  const model = new Model("saguin");
  for (const topic of [VAT, NODE, VAT]) model.add(topic);
  model.connect(false);
  await model.send();
  assert.deepEqual(model.up.map((sent) => (sent as Sent).turn!.after), [0, 1, 2]);
});

Deno.test("D18.50 a full saguin is not sent a window of Sparkplug messages for each topic", async () => {
  const model = new Model("saguin");
  model.refuses = () => Reason.QuotaExceeded;
  model.connect(false);
  for (let n = 0; n < 40; n++) model.add(n % PLAIN);
  assert.equal(await model.settle(), WINDOW + 3);
});
