import type { Timer } from "../../platform/time/timers.ts";
import { type Message, newMessage } from "../../storage/record.ts";
import { ALERTS, intersects, isAlert, isPresence, isSystem, matches } from "../../topics/filter.ts";
import { VERSION } from "../../version.ts";
import type { Context } from "../context.ts";
import type { Session } from "../session/session.ts";
import type { Broadcast } from "./broadcast.ts";
import { liveQueues } from "./live_queue.ts";
import { Outgoing } from "../session/outgoing.ts";

/**
 * The maximum age in ms of the cached `$SYS` statistics that a new subscriber gets. They are cached
 * because computing them visits every session.
 */
const FRESH_MS = 1_000;

const encoder = new TextEncoder();

interface SystemTopicSources {
  sessions(): Iterable<Session>;
  retained(): number;
}

/**
 * Publishes the `$SYS/broker` topics, compatible with dashboards for mosquitto. They behave like
 * retained QoS 0 messages but are never stored. Their values are computed only after a client has
 * subscribed.
 *
 * This class also publishes the states of bridges, even if `sys_interval` is not set.
 */
export class SystemTopics {
  /** True if `broker.presence` is written. Its topics are stored, so they are not served here. */
  hasPresence = false;
  /** True once alerts have started. Their topics are stored too. */
  hasAlerts = false;
  /** True if the main file has no `alerts`. They then open no other part of `$SYS`. */
  areAlertsImplied = false;
  readonly #startedAt: number;
  /** Maps each `$SYS` topic to the value that was last sent to all its subscribers. */
  readonly #lastSent = new Map<string, string>();
  #values: [topic: string, value: string][] = [];
  /** The values of the `$SYS` topics that other components, such as bridges, have set. */
  readonly #given = new Map<string, string>();
  #countedAt = -Infinity;
  #timer: Timer | undefined;

  constructor(
    private readonly context: Context,
    private readonly intervalMs: number | undefined,
    private readonly broadcast: Broadcast,
    private readonly counted: SystemTopicSources,
  ) {
    this.#startedAt = context.clock.monotonic();
  }

  /** Returns true if there is a `$SYS` tree for a subscriber of `filter`. */
  existFor(filter: string): boolean {
    return this.intervalMs !== undefined || this.#given.size > 0 || this.hasPresence ||
      this.hasAlerts && (!this.areAlertsImplied || intersects(filter, `${ALERTS}#`));
  }

  /** Returns true if the topics of `filter` are stored and delivered like those of clients. */
  stores(filter: string): boolean {
    return this.hasPresence && isPresence(filter) || this.hasAlerts && isAlert(filter);
  }

  set(topic: string, value: string): void {
    if (value === "") this.#given.delete(topic);
    else this.#given.set(topic, value);
    this.broadcast.deliver(messageOf(topic, value), this.broadcast.subscribers(topic));
  }

  /** Called when a client subscribes to a filter under `$SYS`. */
  watched(): void {
    if (this.intervalMs === undefined) return;
    this.#timer ??= this.context.timers.after(this.intervalMs, () => {
      this.#timer = undefined;
      this.watched();
      for (const [topic, value] of this.#count()) {
        if (this.#lastSent.get(topic) === value) continue;
        this.#lastSent.set(topic, value);
        this.broadcast.deliver(messageOf(topic, value), this.broadcast.subscribers(topic));
      }
    });
  }

  /** Returns the current value of one of these topics, or undefined if there is none. */
  current(topic: string): Message | undefined {
    const fresh = this.context.clock.monotonic() - this.#countedAt < FRESH_MS;
    const value = this.#given.get(topic) ??
      (fresh ? this.#values : this.#count()).find(([name]) => name === topic)?.[1];
    return value === undefined ? undefined : messageOf(topic, value);
  }

  serve(session: Session, filters: readonly string[]): void {
    const own = filters.filter(isSystem);
    if (own.length === 0) return;
    const fresh = this.context.clock.monotonic() - this.#countedAt < FRESH_MS;
    for (const [topic, value] of [...fresh ? this.#values : this.#count(), ...this.#given]) {
      const message = messageOf(topic, value);
      const grant = session.grant(message);
      if (grant === undefined || !own.some((filter) => matches(filter, topic))) continue;
      if (this.#lastSent.get(topic) !== value) this.#lastSent.delete(topic);
      liveQueues.of(session)?.offer(new Outgoing(message), {
        ...grant,
        retainAsPublished: true,
        qos: 0,
      });
    }
  }

  #count(): readonly [topic: string, value: string][] {
    if (this.intervalMs === undefined) return [];
    const { clock, counters } = this.context;
    let total = 0;
    let connected = 0;
    let subscriptions = 0;
    for (const session of this.counted.sessions()) {
      total++;
      if (session.link !== undefined) connected++;
      subscriptions += session.subscriptions.size;
    }
    let dropped = counters.deliveriesDropped;
    for (const [, count] of counters.sessionDeliveriesDropped.entries()) dropped += count;
    this.#countedAt = clock.monotonic();
    return this.#values = Object.entries({
      "version": `saguin version ${VERSION}`,
      "uptime": `${Math.floor((this.#countedAt - this.#startedAt) / 1_000)} seconds`,
      "clients/total": total,
      "clients/connected": connected,
      "clients/active": connected,
      "clients/disconnected": total - connected,
      "clients/inactive": total - connected,
      "subscriptions/count": subscriptions,
      "retained messages/count": this.counted.retained(),
      "messages/received": counters.packetsReceived,
      "messages/sent": counters.packetsSent,
      "publish/messages/received": counters.publishesReceived,
      "publish/messages/sent": counters.delivered,
      "publish/messages/dropped": dropped,
      "bytes/received": counters.bytesReceived,
      "bytes/sent": counters.bytesSent,
    }).map(([name, value]) => [`$SYS/broker/${name}`, `${value}`]);
  }
}

function messageOf(topic: string, value: string): Message {
  return newMessage({ topic, payload: encoder.encode(value), retain: true });
}
