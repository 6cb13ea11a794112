/** The broker core's parts over a memory provider, with a clock that stands still and links that record. */
import type { Limits } from "../../src/config/configuration.ts";
import type { Sent } from "../support/generate_deliveries.ts";
import { type Clock, fromMilliseconds, type Nanoseconds } from "../../src/platform/time/clock.ts";
import type { Timer, Timers } from "../../src/platform/time/timers.ts";
import type { Context } from "../../src/broker/context.ts";
import { Counters } from "../../src/broker/diagnostics/counters.ts";
import type { ClientLink, CloseReason, Delivery } from "../../src/broker/session/link.ts";
import { pumpQueue } from "../../src/broker/session/pump_queue.ts";
import { Session } from "../../src/broker/session/session.ts";
import { MemoryProvider } from "../../src/storage/memory/provider.ts";
import type { StoreSpec } from "../../src/storage/contract.ts";
import { type Message, newMessage, recordSize } from "../../src/storage/record.ts";
import { coreContext } from "../../src/server/context.ts";
import { loadOptions } from "../support/assembly.ts";
import { RecordingLog } from "../support/recording_log.ts";

export { RecordingLog };

export const START = Date.UTC(2026, 0, 2, 3, 4, 5, 678);

interface Armed extends Timer {
  readonly due: number;
  readonly fire: () => void;
}

/** Both clocks, moved by hand, and the timers that run on them. */
export class ManualTime implements Clock, Timers {
  #ms = 0;
  #armed: Armed[] = [];

  monotonic(): number {
    return this.#ms;
  }

  wall(): Nanoseconds {
    return fromMilliseconds(START + this.#ms);
  }

  after(delayMs: number, fire: () => void): Timer {
    const armed: Armed = {
      due: this.#ms + Math.max(0, Math.ceil(delayMs)),
      fire,
      cancel: () => this.#armed = this.#armed.filter((each) => each !== armed),
    };
    this.#armed.push(armed);
    return armed;
  }

  stop(): void {
    this.#armed = [];
  }

  /** The monotonic moment to start from, before anything is armed. */
  begin(ms: number): void {
    this.#ms = ms;
  }

  /**
   * Lets `ms` pass at once, as for a machine that slept: what became due fires in order, late. For
   * stretches in which a periodic timer would fire thousands of times.
   */
  async leap(ms: number): Promise<void> {
    await quiet();
    this.#ms += ms;
    await this.pass(0);
  }

  /** As `pass`, for code that starts nothing asynchronous. */
  passAtOnce(ms: number): void {
    const end = this.#ms + ms;
    while (this.#fireNext(end));
    this.#ms = end;
  }

  #fireNext(end: number): boolean {
    const next = this.#armed.filter(({ due }) => due <= end).sort((a, b) => a.due - b.due)[0];
    if (next === undefined) return false;
    next.cancel();
    this.#ms = Math.max(this.#ms, next.due);
    next.fire();
    return true;
  }

  /** Timers waiting. */
  get armed(): number {
    return this.#armed.length;
  }

  /** Lets `ms` pass: every timer fires at its moment, and what it starts runs before the next. */
  async pass(ms: number): Promise<void> {
    const end = this.#ms + ms;
    await quiet();
    while (this.#fireNext(end)) await quiet();
    // A wait of `store_after` may have moved the clock further meanwhile.
    this.#ms = Math.max(this.#ms, end);
  }
}

/** Runs what is ready: the memory provider answers within the turn. */
export async function quiet(): Promise<void> {
  // Deliveries go on in turns of their own where the machine is slow.
  for (let turn = 0; turn < 3 || pumpQueue.due; turn++) {
    await new Promise((resolve) => setTimeout(resolve, 0));
  }
}

/** A connection that keeps what it is sent. */
export class RecordingLink implements ClientLink {
  readonly listener = "tcp";
  readonly address = "127.0.0.1:1";
  buffered = 0;
  readonly deliveries: Sent[] = [];
  readonly released: number[] = [];
  ended: CloseReason | undefined;

  /** `largest`: the client's Maximum Packet Size, here of a message. */
  constructor(readonly level: 4 | 5 = 5, readonly largest = Infinity) {}

  deliver(delivery: Delivery, packetId: number, dup: boolean): boolean {
    if (this.ended !== undefined) return true;
    if (recordSize(delivery.message) > this.largest) return false;
    this.deliveries.push({ ...delivery, packetId, dup });
    return true;
  }

  takes(delivery: Delivery): boolean {
    return recordSize(delivery.message) <= this.largest;
  }

  release(packetId: number): void {
    this.released.push(packetId);
  }

  end(closeReason: CloseReason): void {
    this.ended ??= closeReason;
  }
}

const LIMITS: Omit<Limits, "memory"> = {
  maxMessageSize: 1024 * 1024,
  maxTopicLength: 1_024,
  maxTopicLevels: 10,
  maxClientIdLength: 256,
  maxHeaderCount: 32,
  maxHeaderBytes: 8 * 1024,
  maxConnections: 100,
  maxSubscriptions: 100,
  maxSessionExpiryMs: 86_400_000,
  maxKeepaliveMs: undefined,
  publishRate: undefined,
  publishBytes: undefined,
  writeTimeoutMs: 10_000,
  connectTimeoutMs: 10_000,
  maxConnectSize: 64 * 1024,
  maxConnectRate: undefined,
  sessionQueueBytes: 1024 * 1024,
  burstBytes: 0,
  slowestReader: undefined,
  unsubscribeWaitMs: undefined,
};

const DEFAULTS = loadOptions({ provider: "memory" }, { directory: "/", port: 1, database: "" });
const CONFIGURATION = {
  ...DEFAULTS,
  limits: { ...DEFAULTS.limits, ...LIMITS },
  session: { ...DEFAULTS.session, ackCommitIntervalMs: 200 },
};

export class CoreRig {
  readonly time = new ManualTime();
  readonly log = new RecordingLog();
  readonly counters = new Counters();
  readonly context: Context;
  readonly provider: MemoryProvider;
  #ids = 0;

  /** @param keys values of `broker.session`, such as `{ ackCommitIntervalMs: 50 }` */
  constructor(keys: Partial<typeof CONFIGURATION.session> = {}) {
    const session = { ...CONFIGURATION.session, ...keys };
    this.context = coreContext(
      { ...CONFIGURATION, session },
      {
        clock: this.time,
        timers: this.time,
        log: this.log,
        ids: {
          messageId: () => `id-${++this.#ids}`,
          token: (bytes) => String(++this.#ids).padStart(2 * bytes, "0"),
        },
        counters: this.counters,
      },
    );
    this.provider = new MemoryProvider({
      name: "store",
      maxBytes: undefined,
      reserveBytes: 0,
      clock: this.time,
      log: this.log,
    });
  }

  open(...stores: StoreSpec[]): Promise<void> {
    return this.provider.open(stores);
  }

  /** A session with a connection. */
  session(clientId: string, options: { expiry?: number; link?: RecordingLink } = {}): Session {
    const session = new Session({ clientId, user: "", queueBytes: LIMITS.sessionQueueBytes });
    const { expiry = 0, link = new RecordingLink() } = options;
    session.lifetime.expiry = expiry;
    session.outbox.attach(link);
    return session;
  }

  message(topic: string, payload: string | Uint8Array, rest: Partial<Message> = {}): Message {
    return newMessage({
      messageId: this.context.ids.messageId(),
      topic,
      timestamp: this.time.wall(),
      payload: typeof payload === "string" ? bytes(payload) : payload,
      clientId: "publisher",
      qos: 1,
      ...rest,
    });
  }
}

export function linkOf(session: Session): RecordingLink {
  if (!(session.link instanceof RecordingLink)) throw new Error("the session is away");
  return session.link;
}

export function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function text(payload: Uint8Array | undefined): string {
  return payload === undefined ? "" : new TextDecoder().decode(payload);
}
