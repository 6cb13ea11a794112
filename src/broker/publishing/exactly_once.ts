import { type Nanoseconds, NANOSECONDS_PER_MS } from "../../platform/clock.ts";
import type { Timer } from "../../platform/timers.ts";
import { type HoldStore, type Provider, StorageFailure } from "../../storage/contract.ts";
import { type Message, ownedMessage, recordSize } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { Rights } from "./copies.ts";
import {
  type PublishCallback,
  type Publisher,
  type PublishRequest,
  storageRefusal,
} from "./publish.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import type { Session } from "../session/session.ts";
import { SessionSlot } from "../session/slot.ts";
import type { Destination } from "../destination.ts";

/** Where a held publish goes when it is released: where its PUBLISH placed it. */
export interface HoldPlace {
  readonly store: HoldStore & { readonly channel: string };
  readonly provider: Provider;
  /** Undefined for a broadcast topic. */
  readonly channel: Destination | undefined;
}

/**
 * One inbound QoS 2 exchange:
 * ```
 * holding --stored--> held --PUBREL--> releasing --stored--> gone
 *                       +--session ends, expires_after--> abandoned
 * ```
 */
class Qos2Exchange {
  expiry: Timer | undefined;
  /** Monotonic ms at which it is abandoned; set once it is held. */
  expiresAt = Infinity;
  /** While its hold is being stored: resolves with why it was not. */
  holding: Promise<StorageFailure | undefined> | undefined;
  /** The release under way: a PUBREL of the next connection hears the same outcome. */
  releasing: Promise<Released> | undefined;
  /** Spares the release a read. */
  message: Message | undefined;
  /** The providers that stored their copies during a release that then failed. */
  readonly copiedTo: Provider[] = [];

  /** `bytes` is 0 for a hold found at the start. */
  constructor(readonly packetId: number, readonly place: HoldPlace, readonly bytes: number) {}
}

/** Held messages of all clients that stay in memory; the others are read at their release. */
const MOST_REMEMBERED_BYTES = 8 * 1024 * 1024;

/** What a session may hold beyond its allowance, which a client of MQTT 3.1.1 cannot be told. */
const MOST_HELD_BYTES = 64 * 1024 * 1024;

/** What an exchange is counted as beside its message. */
const EXCHANGE_BYTES = 512;

/** What one session has begun at QoS 2 and not ended. */
class InboundExchanges {
  /** Publishes not yet released, by packet identifier. */
  readonly held = new Map<number, Qos2Exchange>();
  bytes = 0;
  /** Holds that expired and are not out of their stores yet, by packet identifier. */
  readonly leaving = new Map<number, Promise<void>>();
  /** Requests to control topics that were carried out and whose PUBREL is to come. */
  readonly applied = new Set<number>();
  /** Resolves when the last release so far was handed to its store. */
  releases: Promise<void> | undefined;
  unreadUntil = -Infinity;
}

/** Most sessions never publish at QoS 2 and have none. */
const inbound = new SessionSlot<InboundExchanges>();

/** How many publishes of the session are stored and wait for their PUBREL. */
export function heldPublishes(session: Session): number {
  let held = 0;
  for (const { holding } of inbound.of(session)?.held.values() ?? []) if (!holding) held++;
  return held;
}

/** A request to a control topic was refused, so no PUBREL is to come for it. */
export function forgetApplied(session: Session, packetId: number): void {
  inbound.of(session)?.applied.delete(packetId);
}

function rightsOf({ user, access }: Session): Rights | undefined {
  return access && { user, rules: access.rules };
}

function exchangesOf(session: Session): InboundExchanges {
  let exchanges = inbound.of(session);
  if (exchanges === undefined) inbound.set(session, exchanges = new InboundExchanges());
  return exchanges;
}

export interface ExactlyOncePolicy {
  /** `broker.qos2.max_inflight_per_client`. */
  readonly maxInflightPerClient: number;
  /** `broker.qos2.expires_after`. */
  readonly expiresAfterMs: number;
}

/** What a PUBREL is answered: PUBCOMP with `code`, or the connection ends with `refusal`. */
export type Released =
  | { readonly code: typeof Reason.Success | typeof Reason.PacketIdentifierNotFound }
  | { readonly refusal: Refusal };

/** QoS 2 publishes of clients: held from PUBREC to PUBREL in the store of their topic. */
export class ExactlyOnce {
  #rememberedBytes = 0;

  constructor(
    private readonly context: Context,
    private readonly publisher: Publisher,
    private readonly policy: ExactlyOncePolicy,
    /** The broadcast log, where broadcast publishes are held. */
    private readonly logPlace: HoldPlace,
    /** Carries out what an ended exchange still owes a store, until it is done. */
    private readonly leave: (clientId: string, writes: (() => Promise<void>)[]) => void,
  ) {}

  /** What a CONNACK announces. */
  get receiveMaximum(): number {
    return this.policy.maxInflightPerClient;
  }

  get tooMany(): Refusal {
    return {
      code: Reason.QuotaExceeded,
      reason:
        `more unfinished QoS 2 publishes than broker.qos2.max_inflight_per_client (${this.receiveMaximum})`,
      counted: "inflight allowance exceeded",
      limit: "max_inflight_per_client",
    };
  }

  /** The broker does not read the client for `ms`: nothing expires whose PUBREL may wait in its socket. */
  unreadFor(session: Session, ms: number): void {
    const exchanges = inbound.of(session);
    if (exchanges !== undefined) exchanges.unreadUntil = this.context.clock.monotonic() + ms;
  }

  /** A PUBLISH at QoS 2. Answered once the hold is stored, or refused as a QoS 1 publish would be. */
  hold(
    session: Session,
    packetId: number,
    request: PublishRequest,
    callback: PublishCallback,
    token: number,
  ): void {
    const { publisher } = this;
    const { clientId } = session;
    const { topic } = request;
    const answer = (failure: StorageFailure | undefined) => {
      if (failure === undefined) callback.answered(token, undefined);
      else publisher.failed(topic, clientId, callback, token, failure);
    };
    const exchanges = exchangesOf(session);
    const repeated = exchanges.held.get(packetId);
    // A repeat is answered again, and held once.
    if (repeated?.holding !== undefined) return void repeated.holding.then(answer);
    if (repeated !== undefined) return answer(undefined);
    const route = publisher.destinations.routes.route(topic);
    const full = exchanges.held.size >= this.receiveMaximum && exchanges.bytes >= MOST_HELD_BYTES;
    const refusal = publisher.refusal(request, route, session.access?.rules) ??
      (full ? this.tooMany : publisher.noRoom(request, route, rightsOf(session)));
    if (refusal !== undefined) return publisher.refuse(request, clientId, callback, token, refusal);
    const channel = route.kind === "channel" ? route.channel : undefined;
    const message = channel === undefined
      ? publisher.broadcastMessage(request, clientId)
      : publisher.channelMessage(channel, request, clientId);
    const place = channel === undefined
      ? this.logPlace
      : { store: channel.store, provider: channel.provider, channel };
    this.#store(
      session,
      new Qos2Exchange(packetId, place, recordSize(message) + EXCHANGE_BYTES),
      message,
      answer,
    );
  }

  #store(
    session: Session,
    exchange: Qos2Exchange,
    message: Message,
    answer: (failure: StorageFailure | undefined) => void,
  ): void {
    const { packetId, place, bytes } = exchange;
    const exchanges = exchangesOf(session);
    exchanges.held.set(packetId, exchange);
    exchanges.bytes += bytes;
    if (this.#rememberedBytes + bytes <= MOST_REMEMBERED_BYTES) {
      this.#rememberedBytes += bytes;
      exchange.message = ownedMessage(message);
    }
    const stored = Promise.withResolvers<StorageFailure | undefined>();
    exchange.holding = stored.promise;
    const hold = { clientId: session.clientId, packetId, heldAt: message.timestamp, message };
    const submit = () =>
      this.publisher.submit(place.provider, {
        rows: [{ kind: "hold", store: place.store, hold, offset: 0 }],
        bytes,
        settled: (failure) => {
          exchange.holding = undefined;
          if (failure === undefined) this.#expireIn(session, exchange, this.policy.expiresAfterMs);
          else this.#forget(session, exchange);
          stored.resolve(failure);
          answer(failure);
        },
      });
    const leaving = exchanges.leaving.get(packetId);
    if (leaving === undefined) submit();
    else void leaving.then(submit);
  }

  #forget(session: Session, exchange: Qos2Exchange): void {
    exchange.expiry?.cancel();
    this.#takeMessage(exchange);
    const exchanges = inbound.of(session);
    if (exchanges?.held.get(exchange.packetId) !== exchange) return;
    exchanges.held.delete(exchange.packetId);
    exchanges.bytes -= exchange.bytes;
  }

  #takeMessage(exchange: Qos2Exchange): Message | undefined {
    const { message } = exchange;
    if (message !== undefined) this.#rememberedBytes -= exchange.bytes;
    exchange.message = undefined;
    return message;
  }

  #expireIn(session: Session, exchange: Qos2Exchange, delayMs: number): void {
    const { clock, timers } = this.context;
    exchange.expiresAt = clock.monotonic() + delayMs;
    exchange.expiry = timers.after(delayMs, () => {
      const exchanges = inbound.of(session);
      if (exchanges === undefined) return;
      const leftMs = exchanges.unreadUntil + this.policy.expiresAfterMs - clock.monotonic();
      if (leftMs > 0) return this.#expireIn(session, exchange, leftMs);
      this.#forget(session, exchange);
      const left = Promise.withResolvers<void>();
      exchanges.leaving.set(exchange.packetId, left.promise);
      this.leave(session.clientId, [async () => {
        await this.#abandon(session, exchange);
        exchanges.leaving.delete(exchange.packetId);
        left.resolve();
      }]);
    });
  }

  /** A hold found at the start, with the session it belongs to. */
  restore(session: Session, packetId: number, place: HoldPlace, heldAt: Nanoseconds): void {
    const exchange = new Qos2Exchange(packetId, place, 0);
    exchangesOf(session).held.set(packetId, exchange);
    const waitedMs = Number((this.context.clock.wall() - heldAt) / NANOSECONDS_PER_MS);
    this.#expireIn(session, exchange, this.policy.expiresAfterMs - Math.max(0, waitedMs));
  }

  /**
   * A request to a control topic at QoS 2: true when it is to be carried out, false for a repeat. It is no
   * record, so nothing of it outlives the broker.
   */
  apply(session: Session, packetId: number): boolean {
    const { applied } = exchangesOf(session);
    if (applied.has(packetId)) return false;
    applied.add(packetId);
    return true;
  }

  /** A PUBREL: the message is published, and only then is PUBCOMP due. */
  release(session: Session, packetId: number): Promise<Released> {
    const exchange = inbound.of(session)?.held.get(packetId);
    if (exchange === undefined || exchange.holding !== undefined) {
      const known = inbound.of(session)?.applied.delete(packetId) === true;
      return Promise.resolve({ code: known ? Reason.Success : Reason.PacketIdentifierNotFound });
    }
    return exchange.releasing ??= this.#release(session, exchange);
  }

  /** Releases of a session reach their stores in the order of its PUBRELs, whatever each has to read first. */
  async #release(session: Session, exchange: Qos2Exchange): Promise<Released> {
    exchange.expiry?.cancel();
    const exchanges = exchangesOf(session);
    const before = exchanges.releases;
    const { promise, resolve } = Promise.withResolvers<void>();
    exchanges.releases = promise;
    const submitted = () => {
      if (exchanges.releases === promise) exchanges.releases = undefined;
      resolve();
    };
    if (before !== undefined) await before;
    const released = await this.#publish(session, exchange, submitted).finally(submitted);
    if ("code" in released) {
      this.#forget(session, exchange);
      return released;
    }
    exchange.releasing = undefined;
    const { code, reason, storageAway } = released.refusal;
    // The client has done its part, so each PUBREL that meets an outage restarts the timeout.
    const leftMs = storageAway
      ? this.policy.expiresAfterMs
      : exchange.expiresAt - this.context.clock.monotonic();
    this.#expireIn(session, exchange, leftMs);
    return {
      refusal: { code, reason: `the release could not be stored and stays held: ${reason}` },
    };
  }

  async #publish(
    session: Session,
    exchange: Qos2Exchange,
    submitted: () => void,
  ): Promise<Released> {
    const { clientId, user } = session;
    const { packetId, copiedTo, place: { store, provider, channel } } = exchange;
    if (!provider.accepting) await new Promise<void>((resume) => provider.onceAccepting(resume));
    let message = this.#takeMessage(exchange);
    try {
      // A second attempt always asks the store: a commit whose flush failed has released it all the same.
      message ??= await store.held(clientId, packetId);
    } catch (error) {
      if (!(error instanceof StorageFailure)) throw error;
      return { refusal: storageRefusal(error) };
    }
    if (message === undefined) return { code: Reason.PacketIdentifierNotFound };
    const row = { kind: "release" as const, store, clientId, packetId, offset: 0 };
    return await new Promise((resolve) =>
      this.publisher.publishHeld(channel, message, { provider, row, copiedTo, submitted }, {
        user,
        answered: (_token, refusal) => resolve(refusal ? { refusal } : { code: Reason.Success }),
      }, rightsOf(session))
    );
  }

  /**
   * The session ends: the writes by which everything it holds goes with it, counted. They wait for what is
   * on its way to a store, and the next session of the client id waits for them.
   */
  sessionEnded(session: Session): (() => Promise<void>)[] {
    const held = [...inbound.of(session)?.held.values() ?? []];
    inbound.set(session, undefined);
    return held.map((exchange) => async () => {
      await Promise.allSettled([exchange.holding, exchange.releasing]);
      this.#forget(session, exchange);
      await this.#abandon(session, exchange);
    });
  }

  async #abandon({ clientId }: Session, { packetId, place }: Qos2Exchange): Promise<void> {
    if (await place.store.abandonHold(clientId, packetId, "departed")) {
      this.context.counters.qos2Abandoned++;
    }
  }
}
