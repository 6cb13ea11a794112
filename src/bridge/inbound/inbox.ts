import type { ClientAccess } from "../../auth/acl/access.ts";
import { newestRecords } from "../../storage/paging/newest_records.ts";
import { arrivalOf, type RelayedRequest } from "../../broker/peers/relays.ts";
import { JointWrite, SINGLY_AFTER_FAILURE } from "../../broker/publishing/joint_write.ts";
import type { Refusal } from "../../broker/refusals/reason.ts";
import { Fifo } from "../../platform/collections/fifo.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { Message } from "../../storage/record.ts";
import { matches } from "../../topics/filter.ts";
import { TopicMapping } from "../../topics/template.ts";
import type { PeerConnection } from "../client/connection.ts";
import type { Incoming } from "../client/server_packets.ts";
import { type BridgeContext, NO_TOPIC } from "../context.ts";
import { Retry } from "../retry.ts";
import type { Screening } from "./screening.ts";
import { Echoes, Redeliveries } from "./repeats.ts";
import type { BridgeCore } from "../core.ts";

/**
 * The maximum total payload size of the messages that a bridge has received and not yet
 * acknowledged. Receive Maximum cannot replace this limit, because it does not apply to QoS 0 or
 * MQTT 3.1.1.
 */
const WAITING_BYTES = 32 * 1024 * 1024;
const BEYOND_WINDOW = 1_024;

const STORE_RETRY = { retryMinMs: 100, retryMaxMs: 5_000 };

/** How many recent messages of each local log are read at startup, to detect duplicates. */
const RECALLED_RECORDS = 4_096;
const RECALLED_BYTES = 8 * 1024 * 1024;

interface InboxEntry {
  readonly packet: Incoming;
  /** The acknowledgement is valid only on the connection that delivered the packet. */
  readonly connection: PeerConnection;
  /** Undefined once the message is stored or dropped. */
  request: RelayedRequest | undefined;
  screened?: true;
  heard?: true;
  /** Those who have got the message ahead of a write that failed, and so do not get it again. */
  reached?: WeakSet<object>;
}

/**
 * Publishes locally the messages that a bridge receives from its peer. Each message is acknowledged
 * after it is stored.
 *
 * To keep a topic in order, a message waits until the previous message of the topic is stored.
 * Without this wait, nearly full storage could refuse a large message and accept a smaller, later
 * one. The messages that have waited for one commit are stored in the next, as one joint write.
 */
export class Inbox {
  readonly retry: Retry;
  /** Why messages cannot be stored at the moment, or undefined if they can. */
  reason: string | undefined;
  readonly #rules: readonly TopicMapping[];
  readonly #clientId: string;
  readonly #access: ClientAccess | undefined;
  readonly #redeliveries = new Redeliveries();
  readonly #echoes: Echoes;
  #connection: PeerConnection | undefined;
  /** All messages received from the peer that have not been acknowledged yet, oldest first. */
  readonly #entries = new Fifo<InboxEntry>();
  readonly #fresh = new Fifo<InboxEntry>();
  readonly #refused = new Set<InboxEntry>();
  /** For each topic, the number of messages that are being stored or wait to retry a write. */
  readonly #busy = new Map<string, number>();
  #due: InboxEntry[] = [];
  #firstWaiting: InboxEntry | undefined;
  #bytes = 0;
  #storageAway = false;
  #overtaking = 0;
  /** How many more messages are stored singly. */
  #singly = 0;
  #pumping = false;
  #screening = false;
  #unflushed = 0;
  #ackTimer: Timer | undefined;
  #resume: (() => void) | undefined;

  constructor(
    private readonly deps: BridgeContext,
    private readonly broker: BridgeCore,
    private readonly screening: Screening,
  ) {
    const { name, rules, localUser } = deps.settings;
    this.#rules = rules.filter(({ direction }) => direction !== "out")
      .map(({ filter, topic }) => new TopicMapping(filter, topic));
    this.#clientId = `bridge:${name}`;
    this.#access = localUser === undefined ? undefined : broker.access.client(localUser, name);
    this.#echoes = new Echoes(deps.context.clock);
    this.retry = new Retry(STORE_RETRY, deps.context.timers, () => {
      if (!deps.stopped) { for (const entry of this.#due.splice(0)) this.#store(entry); }
    });
  }

  /**
   * After a crash, the peer resends messages that were stored but not yet acknowledged. A failed
   * read is only logged, so that a damaged record does not refuse the start.
   */
  async load(): Promise<void> {
    const { routes } = this.broker;
    for (const { store } of new Set(this.#rules.flatMap(({ image }) => routes.touched(image)))) {
      if (store.kind !== "append") continue;
      try {
        for await (const { message } of newestRecords([store], RECALLED_RECORDS, RECALLED_BYTES)) {
          this.broker.peers.relays.recall(message);
        }
      } catch (error) {
        this.deps.warn("a bridge cannot check for repeated messages", { error: errorText(error) });
      }
    }
  }

  get bytes(): number {
    return this.#bytes;
  }

  get lag(): number {
    return this.#entries.length;
  }

  opened(connection: PeerConnection, sessionPresent: boolean): void {
    this.#connection = connection;
    this.#redeliveries.opened(sessionPresent);
  }

  /**
   * Received messages that are not stored yet are kept, because the peer may discard the session
   * and never resend them.
   */
  lost(): void {
    this.#connection = undefined;
    this.#echoes.clear();
    for (let left = this.#entries.length; left > 0; left--) {
      const entry = this.#entries.shift()!;
      if (entry.request !== undefined) this.#entries.push(entry);
      else this.#bytes -= entry.packet.payload.length;
    }
  }

  /**
   * Remembers a sent message, so that it can be dropped if the peer sends it back. That happens
   * only over MQTT 3.1.1 without `try_private`.
   */
  sent(message: Message): void {
    const connection = this.#connection;
    if (connection?.level !== 4 || connection.asBridge) return;
    if (this.#rule(message.topic)) this.#echoes.expect(message);
  }

  take(packet: Incoming): void {
    const { deps } = this;
    if (deps.stopped) return;
    deps.received++;
    deps.context.counters.publishesReceived++;
    if (packet.qos === 0 && this.reason !== undefined) {
      if (this.#storageAway && this.#overtakes(packet)) return;
      if (this.lag >= deps.settings.receiveMaximum) {
        return deps.notStored("queue_full", packet.topic, `QoS 0 cannot wait for ${this.reason}`);
      }
    }
    const request = this.#request(packet);
    if (request === undefined && packet.qos === 0) return;
    const entry = { packet, connection: this.#connection!, request };
    this.#entries.push(entry);
    this.#bytes += packet.payload.length;
    if (request !== undefined) {
      this.screening.arrived(request);
      this.#fresh.push(entry);
    }
    this.#pump();
  }

  /**
   * Publishes a QoS 0 message ahead of the queue while storage is failing, so that connected
   * subscribers still get live messages. Returns false if the message must be queued after all.
   */
  #overtakes(packet: Incoming): boolean {
    const { publisher, routes } = this.broker;
    const topic = this.#rule(packet.topic)?.map(packet.topic);
    if (topic === undefined || routes.route(topic).kind === "channel") return false;
    // A retained value that waits would replace this newer one when it is stored.
    if (packet.retain && this.#holdsRetained(topic)) return false;
    if (this.#overtaking >= BEYOND_WINDOW) return false;
    const request = this.#request(packet);
    if (request === undefined) return true;
    this.#overtaking++;
    const answered = () => void this.#overtaking--;
    publisher.publish(request, this.#clientId, { answered }, 0, this.#access?.rules);
    return true;
  }

  #holdsRetained(topic: string): boolean {
    for (let place = 0; place < this.lag; place++) {
      const { request } = this.#entries.at(place)!;
      if (request?.retain && request.topic === topic) return true;
    }
    return false;
  }

  /** Nothing needs to be stored, because the message was stored before the PUBREC was sent. */
  release(packetId: number): void {
    this.#redeliveries.released(packetId);
    this.#connection!.packets.pubcomp(packetId);
    this.#connection!.flush();
  }

  /** If the inbox is full, returns a promise that resolves when it has space again. */
  room(): Promise<void> | undefined {
    return this.#full ? new Promise((resolve) => this.#resume = resolve) : undefined;
  }

  get #full(): boolean {
    return this.#bytes > WAITING_BYTES ||
      this.lag > 3 * this.deps.settings.receiveMaximum + BEYOND_WINDOW;
  }

  #rule(topic: string): TopicMapping | undefined {
    return this.#rules.find((rule) => rule.matches(topic));
  }

  #allowsQos2(topic: string): boolean {
    return this.deps.settings.rules.some(({ direction, filter, maxQos = 2 }) =>
      direction !== "out" && maxQos === 2 && matches(filter, topic)
    );
  }

  /** Returns undefined if the message is dropped. */
  #request(packet: Incoming): RelayedRequest | undefined {
    const { deps, broker: { publisher, routes } } = this;
    const { name, receiveMaximum } = deps.settings;
    const drop = (cause: keyof BridgeContext["unstored"], reason: string) =>
      void deps.notStored(cause, packet.topic, reason);
    let arrival = arrivalOf(packet, name)!;
    if (this.#redeliveries.repeats(packet, receiveMaximum + this.lag)) return undefined;
    if (this.screening.isReplayed(packet)) return undefined;
    if (this.broker.peers.relays.returned(arrival.path)) {
      if (!this.screening.mayRefill(packet)) return void deps.loopsSkipped++;
      // The list of brokers is emptied, because the publisher would drop the message as a loop.
      arrival = { ...arrival, path: `${name}@` };
    } else if (this.#echoes.swallows(packet)) return void deps.loopsSkipped++;
    if (packet.topic === "") return drop("unmappable", "it has no topic");
    const rule = this.#rule(packet.topic);
    if (rule === undefined) return drop("no_rule", "no inbound rule matches it");
    const topic = rule.map(packet.topic);
    if (topic === undefined) return drop("unmappable", NO_TOPIC);
    const { payload, qos, retain, properties } = packet;
    // A saguin sends QoS 2 as QoS 1, and names the original QoS in `saguin-via`.
    if (arrival.qos === 2 && !this.#allowsQos2(packet.topic)) arrival = { ...arrival, qos: 1 };
    // The number marks each later try to store this message as a repeat.
    const sending = { packetId: deps.received, dup: true };
    const request = { topic, payload, qos, retain, properties, arrival, ...sending };
    if (this.screening.dropsReplaced(packet, request)) return undefined;
    if (packet.oversized) return void deps.discardedOversized(packet.topic, packet.fault!);
    const fault = packet.fault ??
      publisher.refusal(request, routes.route(topic), undefined)?.reason;
    return fault === undefined ? request : drop("never_accepted", fault);
  }

  #pump(): void {
    // Guard against re-entry, because a memory store calls back synchronously.
    if (this.#pumping) return;
    this.#pumping = true;
    for (let next; this.reason === undefined && (next = this.#fresh.peek());) {
      if (next.request === undefined) {
        this.#fresh.shift();
        continue;
      }
      const { topic } = next.request;
      const busy = this.#busy.get(topic) ?? 0;
      const waits = next.packet.qos > 0 && busy >= this.deps.settings.inflightPerTopic;
      if (waits || this.deps.stopped || this.#screening) break;
      if (!next.screened && this.screening.concerns(next.packet, next.request!)) {
        // The check reads the local value, so the earlier writes of the topic must have ended.
        if (busy === 0) void this.#screen(next);
        break;
      }
      this.#storeNext();
    }
    this.#pumping = false;
    this.#acknowledge();
  }

  async #screen(entry: InboxEntry): Promise<void> {
    this.#screening = true;
    const refused = await this.screening.refuses(entry.packet, entry.request!);
    this.#screening = false;
    entry.screened = true;
    if (refused) entry.request = undefined;
    this.#pump();
  }

  #takeNext(): InboxEntry {
    const entry = this.#fresh.shift()!;
    const { topic } = entry.request!;
    this.#busy.set(topic, (this.#busy.get(topic) ?? 0) + 1);
    return entry;
  }

  /** Stores the next message, together with those of its topic that directly follow it. */
  #storeNext(): void {
    const first = this.#takeNext();
    const way = this.#singly-- > 0 || this.#fresh.length === 0 ? undefined : this.#wayOf(first);
    const joins = () => this.#wayOf(this.#fresh.peek()) === way;
    if (way === undefined || !joins()) return this.#store(first);
    const joint = new JointWrite(() => this.#singly = SINGLY_AFTER_FAILURE);
    const followers: InboxEntry[] = [];
    let open = 1;
    // The followers that were not stored return to the queue, where they wait for the first.
    const answered = () => {
      if (--open > 0) return;
      const unstored = followers.filter(({ request }) => request !== undefined);
      for (const { request } of unstored) this.#idle(request!.topic);
      this.#fresh.unshift(unstored);
      if (unstored.length > 0) queueMicrotask(() => this.#pump());
    };
    const follow = () => {
      const entry = this.#takeNext();
      followers.push(entry);
      open++;
      this.#store(entry, joint, (refusal) => {
        if (refusal === undefined) this.#stored(entry);
        answered();
      });
    };
    let goesOn = joint.add(() => this.#store(first, joint));
    while (goesOn && joins()) goesOn = joint.add(follow);
    joint.submit();
    answered();
  }

  /** Returns undefined if the message must be stored by itself. */
  #wayOf(entry: InboxEntry | undefined): string | undefined {
    if (entry?.request === undefined) return undefined;
    const { packet, request } = entry;
    const isSpecial = this.screening.isForTables(request) ||
      this.screening.concerns(packet, request);
    return isSpecial ? undefined : this.broker.peers.publisher.wayOf(request);
  }

  #store(
    entry: InboxEntry,
    joint?: JointWrite,
    decided = (refusal: Refusal | undefined) =>
      refusal === undefined || refusal.passedOn ? this.#stored(entry) : this.#hold(entry, refusal),
  ): void {
    const request = entry.request!;
    const answered = (_token: number, refusal: Refusal | undefined) => decided(refusal);
    const reached = entry.reached ??= new WeakSet();
    const silentAtQos0 = entry.packet.qos === 0;
    const callback = { answered, joint, reached, waitsForRoom: true, silentAtQos0 };
    const { publisher } = this.broker;
    const rules = this.#access?.rules;
    if (this.screening.isForTables(request)) {
      this.broker.peers.publisher.toTables(request, this.#clientId, callback, 0, rules);
    } else {
      this.screening.storing(request);
      publisher.publish(request, this.#clientId, callback, 0, rules);
    }
  }

  #idle(topic: string): void {
    const busy = this.#busy.get(topic)! - 1;
    if (busy === 0) this.#busy.delete(topic);
    else this.#busy.set(topic, busy);
  }

  #stored(entry: InboxEntry): void {
    this.#idle(entry.request!.topic);
    this.screening.stored(entry.packet, entry.request!);
    entry.request = undefined;
    if (this.#refused.delete(entry) && this.#refused.size === 0) {
      this.reason = undefined;
      this.retry.reset();
      this.deps.warn("a bridge stores what comes in again");
    }
    // Defer the next publish. This record is delivered right after this callback and must not be
    // overtaken.
    if (!this.#pumping) queueMicrotask(() => this.#pump());
  }

  /** Lets alerts judge what waits behind a write that does not end. Call it every second. */
  hearWaiting(): void {
    const first = this.#fresh.peek();
    if (first !== this.#firstWaiting) {
      this.#firstWaiting = first;
      return;
    }
    const unscreened = new Set<string>();
    for (const entry of this.#fresh.values()) {
      const { packet, request, heard } = entry;
      if (heard || request === undefined) continue;
      if (this.screening.concerns(packet, request)) unscreened.add(request.topic);
      if (unscreened.has(request.topic)) continue;
      entry.heard = true;
      this.broker.publisher.hear(request, this.#clientId, this.#access?.rules);
    }
  }

  #hold(entry: InboxEntry, { reason, storageAway }: Refusal): void {
    this.#storageAway = storageAway === true;
    const { topic } = entry.request!;
    if (this.reason === undefined) {
      this.deps.warn("a bridge cannot store what comes in; the peer keeps it", { topic, reason });
    }
    this.reason = `${topic}: ${reason}`;
    this.#refused.add(entry);
    this.#due.push(entry);
    this.retry.failed();
  }

  #acknowledge(): void {
    while (this.lag > 0 && this.#entries.peek()!.request === undefined) {
      const { packet, connection } = this.#entries.shift()!;
      this.#bytes -= packet.payload.length;
      this.screening.handled(packet);
      if (packet.qos === 0 || connection !== this.#connection) continue;
      if (packet.qos === 1) {
        connection.packets.puback(packet.packetId);
        this.#redeliveries.acknowledged(packet.packetId);
      } else connection.packets.pubrec(packet.packetId);
      this.#unflushed++;
    }
    if (!this.#full) {
      this.#resume?.();
      this.#resume = undefined;
    }
    if (this.#unflushed === 0) return;
    const { settings, context } = this.deps;
    // Delay the acknowledgements only while there are fewer of them than records waiting for
    // storage.
    if (this.#unflushed >= this.lag) this.#flush();
    else this.#ackTimer ??= context.timers.after(settings.ackIntervalMs, () => this.#flush());
  }

  #flush(): void {
    this.#ackTimer?.cancel();
    this.#ackTimer = undefined;
    this.#unflushed = 0;
    this.#connection?.flush();
  }
}
