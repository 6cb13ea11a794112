/**
 * A gateway without a broker or a database. Its connection, with the time-outs and pings, its queries
 * and its pauses between attempts are those of the real bridge. It does not refill a restored centre.
 */
import { subscribePacket } from "../../src/bridge/client/client_packets.ts";
import {
  type ConnectionEvents,
  type ConnectionLoss,
  PeerConnection,
  type Terms,
} from "../../src/bridge/client/connection.ts";
import type { Incoming, PeerAcknowledgement } from "../../src/bridge/client/server_packets.ts";
import { BridgeContext } from "../../src/bridge/context.ts";
import { PeerQueries } from "../../src/bridge/heal/queries.ts";
import { HealthReporter } from "../../src/bridge/health.ts";
import { retainedText } from "../../src/bridge/notes.ts";
import { Retry } from "../../src/bridge/retry.ts";
import type { Context } from "../../src/broker/context.ts";
import { COMPARISON_TOPIC } from "../../src/broker/peers/comparison.ts";
import { PROGRESS_TOPIC, shortHash } from "../../src/broker/peers/progress_format.ts";
import type { RelayLabels } from "../../src/broker/peers/relays.ts";
import { SentProgress } from "../../src/bridge/outbound/sent_progress.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import type { BridgeConfiguration } from "../../src/config/resolve/bridges.ts";
import { PacketType } from "../../src/mqtt/packet.ts";
import { Fifo } from "../../src/platform/collections/fifo.ts";
import { randomIds } from "../../src/platform/ids.ts";
import { LogfmtLog } from "../../src/platform/log/log.ts";
import { systemClock } from "../../src/platform/time/clock.ts";
import { HeapTimers } from "../../src/platform/time/timers.ts";
import { type Message, NO_HEADERS } from "../../src/storage/record.ts";
import { TopicMapping } from "../../src/topics/template.ts";
import type { Centre } from "./centre.ts";
import type { Gateway } from "./gateways.ts";

/** Readings take the packet identifiers below these. */
const [STATUS_ID, SUBSCRIBE_ID] = [60_001, 60_002];
const ids = randomIds();

interface Reading {
  readonly offset: number;
  readonly message: Message;
  readonly takenAt: number;
  wasSent?: boolean;
}

/** What the stand-ins of one centre have seen. */
export class Observations {
  /** From the taking of each reading to its acknowledgement. */
  delaysMs: number[] = [];
  /** How many attempts and connections have ended, by reason. */
  readonly losses = new Map<string, number>();
  /** The established connections among them. */
  dropped = 0;
  commanded = () => {};
}

export function standIns(centre: Centre, names: readonly string[], seen: Observations): StandIn[] {
  const path = `${centre.process.directory}/gateway.yaml`;
  Deno.writeTextFileSync(path, centre.gatewayText("SITE"));
  const loaded = loadConfiguration(path);
  if ("findings" in loaded) throw new Error(loaded.findings);
  const { bridges: [image], limits } = loaded.configuration;
  const context = {
    limits,
    clock: systemClock,
    timers: new HeapTimers(systemClock, reportError),
    log: new LogfmtLog("stand-in", "warn", systemClock, console.error),
  } as unknown as Context;
  return names.map((name) => {
    const named = (text: string) => text.replace("SITE", name);
    const rules = image.rules.map((rule) => ({
      ...rule,
      filter: named(rule.filter),
      topic: named(rule.topic!),
    }));
    const own = { clientId: name, user: name, statusTopic: named(image.statusTopic!), rules };
    return new StandIn(name, { ...image, ...own }, context, seen);
  });
}

export class StandIn implements Gateway, ConnectionEvents {
  #connection: PeerConnection | undefined;
  #queries: PeerQueries | undefined;
  /** It is 0 until the centre has answered the query for lost records. */
  #window = 0;
  /** What the centre has yet to answer of the subscription, the status and the comparison. */
  #awaited = Infinity;
  #stopped = false;
  readonly #unsent = new Fifo<Reading>();
  /** By packet identifier. */
  readonly #flights = new Map<number, Reading>();
  /** The offset of each topic's last reading in flight. */
  readonly #lastOf = new Map<string, number>();
  readonly #log = { position: 1, stored: 1, queuedTo: 1, floor: 1, end: 1, held: [] };
  readonly #progress: SentProgress;
  readonly #retry: Retry;
  readonly #health: HealthReporter;
  readonly #trail: string;

  constructor(
    readonly name: string,
    private readonly settings: BridgeConfiguration,
    private readonly context: Context,
    private readonly seen: Observations,
  ) {
    this.#retry = new Retry(settings, context.timers, () => this.connect());
    this.#health = new HealthReporter({ context, examine: () => ({ problems: 0, findings: [] }) });
    this.#trail = shortHash(name).slice(0, 10);
    const terms = {
      name: shortHash("readings"),
      resendsLost: true,
      newId: () => shortHash(ids.token(16)),
      heldKey: shortHash,
      owedKey: shortHash,
    };
    this.#progress = new SentProgress(this.#log, terms, undefined, { hasPosition: false });
  }

  /** True if it has logged in, subscribed, announced itself and compared its values. */
  get isUp(): boolean {
    return this.#awaited === 0;
  }

  /** When the oldest unacknowledged reading was taken, or Infinity. */
  get waitsSince(): number {
    return this.#oldest?.takenAt ?? Infinity;
  }

  get #oldest(): Reading | undefined {
    return this.#flights.values().next().value ?? this.#unsent.peek();
  }

  connect(): void {
    this.#connection = new PeerConnection(this.settings, 5, this, this.context);
    void this.#connection.run();
  }

  take(topic: string, payload: string): void {
    const text = retainedText(`sites/${this.name}/${topic}`, payload);
    const message = { ...text, retain: false, messageId: ids.messageId() };
    this.#unsent.push({ offset: this.#log.end++, message, takenAt: Date.now() });
    this.#health.tick([]);
    this.drained();
  }

  opened(terms: Terms): void {
    const connection = this.#connection!;
    const filters = this.settings.rules.filter(({ direction }) => direction === "in")
      .map(({ filter }) => filter);
    this.#awaited = 3;
    this.#health.opened(terms.isSaguin ? connection : undefined);
    connection.send(subscribePacket(5, SUBSCRIBE_ID, filters, () => 1));
    this.#queries = new PeerQueries(new BridgeContext(this.settings, this.context), connection);
    this.#ask(this.#queries, terms).catch((error) => connection.end({ reason: error.message }));
  }

  /** Asks what a real bridge asks of a centre that has lost nothing. */
  async #ask(queries: PeerQueries, { window }: Terms): Promise<void> {
    const { peer, rules, statusTopic } = this.settings;
    await queries.ask({ ask: "look", topics: [] });
    const { verdicts } = await queries.ask({ ask: "progress", claims: [this.#progress.claim()] });
    const { next } = this.#progress.judged(0, peer.text, verdicts![0]);
    if (next !== "linked" || this.#progress.loss) throw new Error("the centre has lost readings");
    this.#window = window;
    this.#publish(retainedText(statusTopic!, "online"), undefined, STATUS_ID);
    this.drained();
    for (const { direction, filter, topic } of rules) {
      const set = direction === "out"
        ? { filter: new TopicMapping(filter, topic).image, own: true }
        : { filter, template: topic, own: false };
      await queries.ask({ ask: "sums", set: { ...set, buckets: 1 } });
    }
    this.#awaited--;
  }

  drained(): void {
    // The status takes one place in the window.
    while (this.#flights.size + Number(!this.isUp) < this.#window && this.#unsent.length > 0) {
      const reading = this.#unsent.shift()!;
      const { offset, message, message: { topic }, takenAt, wasSent } = reading;
      const packetId = 1 + offset % (STATUS_ID - 1);
      this.#log.queuedTo = Math.max(this.#log.queuedTo, offset + 1);
      const labels: RelayLabels = {
        id: message.messageId,
        qos: 1,
        trail: this.#trail,
        turn: { own: offset, after: this.#lastOf.get(topic) ?? 0 },
        receivedMs: takenAt,
        step: this.#progress.step(topic, offset, 1, false),
        will: false,
      };
      this.#lastOf.set(topic, offset);
      this.#flights.set(packetId, reading);
      this.#publish(message, labels, packetId, wasSent);
      reading.wasSent = true;
    }
  }

  #publish(message: Message, labels: RelayLabels | undefined, id: number, dup = false): void {
    const plain = { identifiers: [], labels: NO_HEADERS, expiry: undefined };
    this.#connection!.publish(
      { message, qos: 1, retain: message.retain, ...plain },
      labels,
      id,
      dup,
    );
  }

  answered({ type, packetId, code }: PeerAcknowledgement): void {
    if (code >= 0x80) return this.#connection!.end({ reason: `a refusal with code ${code}` });
    this.#retry.reset();
    if (type === PacketType.Suback || packetId === STATUS_ID) return void this.#awaited--;
    const { offset, message: { topic }, takenAt } = this.#flights.get(packetId)!;
    this.#flights.delete(packetId);
    if (this.#lastOf.get(topic) === offset) this.#lastOf.delete(topic);
    this.#log.position = this.#log.stored = this.#oldest?.offset ?? this.#log.end;
    this.#progress.finished(offset, true);
    this.seen.delaysMs.push(Date.now() - takenAt);
  }

  published({ topic, payload, packetId }: Incoming): void {
    if (topic === COMPARISON_TOPIC) return this.#queries!.heard(payload);
    if (topic === PROGRESS_TOPIC) {
      const [, provider, writes, from] = new TextDecoder().decode(payload).split(" ").map(Number);
      return this.#progress.reported([provider, writes, from]);
    }
    this.#connection!.packets.puback(packetId);
    this.#connection!.flush();
    this.seen.commanded();
  }

  ended(loss: ConnectionLoss): void {
    const reason = loss.reason.replace(/ 127\.0\.0\.1:\d+|;.*/g, "");
    if (this.#queries !== undefined) this.seen.dropped++;
    this.seen.losses.set(reason, (this.seen.losses.get(reason) ?? 0) + 1);
    this.#queries?.close();
    this.#queries = undefined;
    this.#window = 0;
    this.#awaited = Infinity;
    this.#health.lost();
    this.#progress.unlinked();
    this.#unsent.unshift([...this.#flights.values()]);
    this.#flights.clear();
    this.#lastOf.clear();
    if (!this.#stopped) this.#retry.failed();
  }

  read(): undefined {
    this.drained();
  }

  unanswered(): Message | undefined {
    return this.#flights.values().next().value?.message;
  }

  isOwn(): boolean {
    return false;
  }

  isHeldUp(): boolean {
    return false;
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#stopped = true;
    this.#retry.reset();
    this.#connection?.end({ reason: "the bench ends" });
    return Promise.resolve();
  }
}
