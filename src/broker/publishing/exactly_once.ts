import { type Nanoseconds, NANOSECONDS_PER_MS } from "../../platform/time/clock.ts";
import type { Timer } from "../../platform/time/timers.ts";
import {
  FlushFailed,
  type HoldStore,
  type Provider,
  StorageFailure,
} from "../../storage/contract.ts";
import {
  type BorrowedMessage,
  type Message,
  ownedMessage,
  recordSize,
} from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { Rights } from "./copies.ts";
import {
  type PublishCallback,
  type Publisher,
  type PublishRequest,
  writeRefusal,
} from "./publish.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import type { ClientLink } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import { SessionSlot } from "../session/slot.ts";
import type { Destination } from "../destination.ts";
import { digest } from "./messages.ts";
import { type Backpressure, NO_BACKPRESSURE, submitTo } from "./pipeline.ts";
import { channelOf, type Route } from "../routes.ts";
import { mayGoUnheld, publishUnheld, UnansweredIds } from "./unheld.ts";

export interface HoldPlace {
  readonly store: HoldStore & { readonly channel: string };
  readonly provider: Provider;
  /** Undefined for an ordinary topic. */
  readonly channel: Destination | undefined;
}

/**
 * One incoming QoS 2 publish. A held message is discarded if the session ends, if it expires, or if
 * the client uses its identifier for another message.
 */
class Qos2Exchange {
  expiry: Timer | undefined;
  /** In ms on the monotonic clock. It is set once the publish is stored. */
  expiresAt = Infinity;
  /** The pending write of the hold. It resolves with the failure, or with undefined on success. */
  holding: Promise<StorageFailure | undefined> | undefined;
  /**
   * A PUBREL in progress. If the client repeats it on a new connection, it gets the same outcome.
   */
  releasing: Promise<Released> | undefined;
  /** A cached copy, so that the PUBREL does not have to read the message from storage. */
  message: Message | undefined;
  readonly copiedTo: Provider[] = [];
  /** True if it was published without a hold. Only its identifier then waits for the PUBREL, in memory. */
  isPublished = false;
  /** The size that counts against the session's limit. */
  readonly bytes: number;
  readonly topic: string | undefined;
  readonly #digest: string | undefined;

  /** `message` is undefined if a start could not read the stored message. */
  constructor(
    readonly packetId: number,
    readonly place: HoldPlace,
    message: BorrowedMessage | undefined,
  ) {
    this.bytes = EXCHANGE_BYTES + (message === undefined ? 0 : recordSize(message));
    this.topic = message?.topic;
    this.#digest = message && digest(message);
  }

  /** Returns true unless `request` is known to have another topic or payload. */
  isRepeatedBy(request: PublishRequest): boolean {
    return this.#digest === undefined ||
      this.topic === request.topic && this.#digest === digest(request);
  }
}

/**
 * How long a publish waits for its PUBREL, in ms, if `broker.qos2.expires_after` is not written. After
 * this time, the publish of a durable session only leaves the cache.
 */
const DEFAULT_WAIT_MS = 5 * 60_000;

/**
 * All clients share this cache of held messages. A message that does not fit is read from storage.
 */
const MOST_REMEMBERED_BYTES = 8 * 1024 * 1024;

/**
 * Limits the total bytes of one session's unfinished QoS 2 publishes.
 *
 * These publishes are normally limited by count, with `max_inflight_per_client`. But an MQTT 3.1.1
 * client cannot be told that count. So the broker refuses a new publish only when the session has
 * reached both the count and this size.
 */
const MOST_HELD_BYTES = 64 * 1024 * 1024;

const EXCHANGE_BYTES = 512;

/** Alerts judge a reading without its PUBREL if storage refuses it, or is silent for this long. */
const SLOW_HOLD_MS = 3_000;

/** The unfinished inbound QoS 2 exchanges of one session. */
class InboundExchanges {
  /** By packet identifier. */
  readonly held = new Map<number, Qos2Exchange>();
  bytes = 0;
  readonly leaving = new Map<number, Promise<void>>();
  /**
   * The digests of QoS 2 control requests that wait for their PUBREL, by packet identifier. These
   * requests were already executed, so a duplicate is not executed again.
   */
  readonly applied = new Map<number, string>();
  unanswered: UnansweredIds | undefined;
  /**
   * Resolves when the session's most recent PUBREL has submitted its storage write. The next PUBREL
   * waits for it, so that messages stay in order.
   */
  releases: Promise<void> | undefined;
  unreadUntil = -Infinity;
  /** The connection whose PUBREL packets wait for storage. No hold expires while it lasts. */
  waitingLink: ClientLink | undefined;
}

/** Created on first use, because most sessions never publish at QoS 2. */
const inbound = new SessionSlot<InboundExchanges>();

export function heldPublishes(session: Session): number {
  let held = 0;
  for (const { holding, isPublished } of inbound.of(session)?.held.values() ?? []) {
    if (!holding && !isPublished) held++;
  }
  return held;
}

/** The client sends no PUBREL after a refused control request, so the identifier is free again. */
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

/** Returns false if a stored hold of the same topic has yet to be passed on. */
function isFirst({ held }: InboundExchanges, { topic }: Qos2Exchange): boolean {
  return !held.values().some((each) =>
    each.topic === topic && !each.holding && !each.isPublished && each.copiedTo.length === 0
  );
}

interface ExactlyOncePolicy {
  readonly maxInflightPerClient: number;
  readonly expiresAfterMs: number | undefined;
}

/** Either a PUBCOMP with `code`, or a `refusal` that closes the connection. */
type Released =
  | { readonly code: typeof Reason.Success | typeof Reason.PacketIdentifierNotFound }
  | { readonly refusal: Refusal };

/**
 * Handles incoming QoS 2 publishes. Each message is stored before the PUBREC is sent, and goes to
 * subscribers only when its PUBREL arrives.
 */
export class ExactlyOnce {
  #rememberedBytes = 0;

  constructor(
    private readonly context: Context,
    private readonly publisher: Publisher,
    private readonly policy: ExactlyOncePolicy,
    /** Where messages on ordinary topics are held. */
    private readonly logPlace: HoldPlace,
    /** Runs `writes`, and retries those that fail until they succeed. */
    private readonly leave: (clientId: string, writes: (() => Promise<void>)[]) => void,
  ) {}

  get receiveMaximum(): number {
    return this.policy.maxInflightPerClient;
  }

  get #waitMs(): number {
    return this.policy.expiresAfterMs ?? DEFAULT_WAIT_MS;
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

  /**
   * Postpones the expiry of the session's holds while the client is not read, because its PUBREL
   * packets may wait in the socket.
   */
  unreadFor(session: Session, ms: number): void {
    const exchanges = inbound.of(session);
    if (exchanges !== undefined) exchanges.unreadUntil = this.context.clock.monotonic() + ms;
  }

  /** Keeps the session's holds from expiring while its present connection lasts. */
  keepHolds(session: Session): void {
    exchangesOf(session).waitingLink = session.link;
  }

  hold(
    session: Session,
    request: PublishRequest & { readonly packetId: number; readonly dup: boolean },
    route: Route,
    callback: PublishCallback,
    token: number,
  ): Backpressure {
    const { publisher } = this;
    const { clientId } = session;
    const { topic, packetId } = request;
    const channel = channelOf(route);
    const place = channel === undefined
      ? this.logPlace
      : { store: channel.store, provider: channel.provider, channel };
    const answer = (failure: StorageFailure | undefined, isPublished = false) => {
      // With a PUBREC, the message would be released before an unanswered one is sent again.
      if (!isPublished) failure ??= callback.withheld?.failureIn(place.provider);
      if (failure === undefined) callback.answered(token, undefined);
      else publisher.failed(topic, clientId, callback, token, failure, place.provider);
    };
    const exchanges = exchangesOf(session);
    const earlier = exchanges.held.get(packetId);
    // A duplicate PUBLISH is acknowledged again but not stored again.
    if (earlier?.isRepeatedBy(request)) {
      if (earlier.holding === undefined) answer(undefined, earlier.isPublished);
      else void earlier.holding.then((failure) => answer(failure, earlier.isPublished));
      return NO_BACKPRESSURE;
    }
    if (earlier !== undefined) this.#replace(session, earlier);
    exchanges.applied.delete(packetId);
    if (!request.dup) exchanges.unanswered?.forget(packetId);
    const full = exchanges.held.size >= this.receiveMaximum && exchanges.bytes >= MOST_HELD_BYTES;
    const refusal = publisher.refusal(request, route, session.access?.rules) ??
      (full ? this.tooMany : publisher.noRoom(request, route, rightsOf(session)));
    if (refusal !== undefined) {
      publisher.refuse(request, clientId, callback, token, refusal);
      return NO_BACKPRESSURE;
    }
    publisher.admitted(request, route, clientId, callback.user);
    const earlierFailure = callback.withheld?.failureIn(place.provider);
    const mayBypass = () =>
      channel === undefined && !callback.withheld?.mayInclude(topic) &&
      mayGoUnheld(publisher, request);
    if (earlierFailure !== undefined && !mayBypass()) {
      publisher.hear(request, clientId, undefined);
      answer(earlierFailure);
      return NO_BACKPRESSURE;
    }
    publisher.direct.waiting.storeBefore(clientId);
    const fresh = publisher.messageOf(request, channel, clientId);
    const message = exchanges.unanswered?.withFirstId(packetId, fresh) ?? fresh;
    const exchange = new Qos2Exchange(packetId, place, message);
    const hear = () => publisher.hear(request, clientId, undefined, exchange.message);
    let slow = publisher.copying.length === 0
      ? undefined
      : this.context.timers.after(SLOW_HOLD_MS, () => {
        slow = undefined;
        hear();
      });
    const patient = (channel !== undefined || !this.#hasListener(topic)) &&
      callback.patience?.mayWait(message, channel) === true;
    const overloaded = this.#store(session, exchange, message, patient, (failure, end) => {
      slow?.cancel();
      if (
        failure && !(failure instanceof FlushFailed) && mayBypass() && isFirst(exchanges, exchange)
      ) {
        this.#takeMessage(exchange);
        return publishUnheld(publisher, message, rightsOf(session), place.provider, {
          user: callback.user,
          address: callback.address,
          get withheld() {
            return callback.withheld;
          },
          answered: (_token, refusal) => {
            exchange.isPublished = refusal === undefined;
            if (refusal) (exchanges.unanswered ??= new UnansweredIds()).note(packetId, message);
            end(refusal && failure);
            callback.answered(token, refusal);
          },
        }, () => {
          end(failure);
          answer(failure);
        });
      }
      end(failure);
      if (slow && failure) hear();
      answer(failure);
      // The committed hold would be in the way of the publish that its client sends again.
      if (failure instanceof FlushFailed && callback.withheld) this.#discard(session, exchange);
    });
    return { overloaded, fanOut: 0 };
  }

  /** A connected subscriber gets a QoS 2 message only after its writes, so those wait for no others. */
  #hasListener(topic: string): boolean {
    const { broadcast, shares } = this.publisher.destinations;
    return broadcast.subscribers(topic).some(({ link }) => link) ||
      shares.matching(topic).some(({ connected }) => connected);
  }

  /** @param settled gets the result of the write, and must call `end` before it answers the client */
  #store(
    session: Session,
    exchange: Qos2Exchange,
    message: BorrowedMessage,
    patient: boolean,
    settled: (
      failure: StorageFailure | undefined,
      end: (outcome: StorageFailure | undefined) => void,
    ) => void,
  ): Provider | undefined {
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
      submitTo(place.provider, {
        rows: [{ kind: "hold", store: place.store, hold, offset: 0 }],
        bytes,
        patient,
        settled: (failure) =>
          settled(failure, (outcome) => {
            exchange.holding = undefined;
            if (outcome !== undefined) this.#forget(session, exchange);
            else if (!exchange.isPublished) this.#expireIn(session, exchange, this.#waitMs);
            stored.resolve(outcome);
          }),
      });
    const leaving = exchanges.leaving.get(packetId);
    return leaving === undefined ? submit() : void leaving.then(submit);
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
    if (inbound.of(session)?.held.get(exchange.packetId) !== exchange) return;
    const { clock, timers } = this.context;
    exchange.expiresAt = clock.monotonic() + delayMs;
    exchange.expiry = timers.after(delayMs, () => {
      const exchanges = inbound.of(session);
      if (exchanges === undefined) return;
      if (session.durable && this.policy.expiresAfterMs === undefined) {
        return void this.#takeMessage(exchange);
      }
      if (exchanges.waitingLink !== undefined) {
        exchanges.unreadUntil = Math.max(exchanges.unreadUntil, clock.monotonic());
        if (exchanges.waitingLink !== session.link) exchanges.waitingLink = undefined;
      }
      const leftMs = exchanges.unreadUntil + this.#waitMs - clock.monotonic();
      if (leftMs > 0) return this.#expireIn(session, exchange, leftMs);
      this.#logDropped(session, [exchange], "it expired");
      this.#discard(session, exchange);
    });
  }

  /** Frees a packet identifier that the client uses for another message, as after a reboot. */
  #replace(session: Session, exchange: Qos2Exchange): void {
    if (exchange.isPublished) return this.#forget(session, exchange);
    if (exchange.releasing === undefined) {
      this.#logDropped(session, [exchange], "a new publish took its packet identifier");
    }
    this.#discard(session, exchange);
  }

  /** Deletes a held publish. The next one with its packet identifier is stored only afterwards. */
  #discard(session: Session, exchange: Qos2Exchange): void {
    const { leaving } = exchangesOf(session);
    const { packetId } = exchange;
    this.#forget(session, exchange);
    const left = Promise.withResolvers<void>();
    leaving.set(packetId, left.promise);
    this.leave(session.clientId, [async () => {
      await this.#abandon(session, exchange);
      if (leaving.get(packetId) === left.promise) leaving.delete(packetId);
      left.resolve();
    }]);
  }

  #logDropped({ clientId }: Session, exchanges: readonly Qos2Exchange[], why: string): void {
    this.context.log.warn("dropped a QoS 2 publish whose PUBREL did not come", {
      client: clientId,
      topic: exchanges[0].topic,
      publishes: exchanges.length,
      why,
    });
  }

  async restore(
    session: Session,
    packetId: number,
    place: HoldPlace,
    heldAt: Nanoseconds,
  ): Promise<void> {
    // One unreadable message must not prevent the start. Its PUBREL reports the failure.
    const message = await place.store.held(session.clientId, packetId).catch((error) => {
      if (error instanceof StorageFailure) return undefined;
      throw error;
    });
    const exchange = new Qos2Exchange(packetId, place, message);
    const exchanges = exchangesOf(session);
    exchanges.held.set(packetId, exchange);
    exchanges.bytes += exchange.bytes;
    const waitedMs = Number((this.context.clock.wall() - heldAt) / NANOSECONDS_PER_MS);
    this.#expireIn(session, exchange, this.#waitMs - Math.max(0, waitedMs));
  }

  /**
   * Returns true if a QoS 2 control request should be executed, and false for a duplicate. This
   * state does not survive a restart.
   */
  apply(session: Session, packetId: number, request: PublishRequest): boolean {
    const { applied, held } = exchangesOf(session);
    const earlier = held.get(packetId);
    if (earlier !== undefined) this.#replace(session, earlier);
    const before = applied.get(packetId);
    applied.set(packetId, digest(request));
    return applied.get(packetId) !== before;
  }

  /** PUBCOMP may be sent only after the promise resolves. */
  release(session: Session, packetId: number): Promise<Released> {
    inbound.of(session)?.unanswered?.forget(packetId);
    const exchange = inbound.of(session)?.held.get(packetId);
    if (exchange === undefined || exchange.holding !== undefined) {
      const known = inbound.of(session)?.applied.delete(packetId) === true;
      return Promise.resolve({ code: known ? Reason.Success : Reason.PacketIdentifierNotFound });
    }
    if (!exchange.isPublished) return exchange.releasing ??= this.#release(session, exchange);
    this.#forget(session, exchange);
    return Promise.resolve({ code: Reason.Success });
  }

  /**
   * A session's messages are published in the order of its PUBREL packets, even if some must first
   * be read from storage.
   */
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
    const { code, reason, storageAway, unavailable } = released.refusal;
    // The client has done its part, so each PUBREL that meets an outage restarts the timeout.
    const leftMs = storageAway ? this.#waitMs : exchange.expiresAt - this.context.clock.monotonic();
    this.#expireIn(session, exchange, leftMs);
    return {
      refusal: {
        code,
        reason: `the release could not be stored and stays held: ${reason}`,
        unavailable,
      },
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
      // A retry always reads from storage, because a commit whose flush failed has still released
      // the message. Its PUBCOMP must then wait for another flush.
      message ??= await store.held(clientId, packetId);
      if (message === undefined) await provider.flushes?.all();
    } catch (error) {
      if (!(error instanceof StorageFailure)) throw error;
      return { refusal: writeRefusal(error, provider, exchange.topic ?? "") };
    }
    if (message === undefined) return { code: Reason.PacketIdentifierNotFound };
    const row = { kind: "release" as const, store, clientId, packetId, offset: 0 };
    const accepted = this.publisher.accept(message, channel, rightsOf(session));
    const copies = accepted.copies.filter((each) =>
      !((each.permanent || each.bypass) && copiedTo.includes(each.provider))
    );
    return await new Promise((resolve) => {
      const answered = (_token: number, refusal: Refusal | undefined) =>
        resolve(refusal ? { refusal } : { code: Reason.Success });
      this.publisher.store({ ...accepted, copies }, { user, answered }, 0, {
        provider,
        row,
        copiedTo,
        submitted,
      });
    });
  }

  /**
   * Each write first waits until other storage operations on its publish have finished. A new
   * session with the same client id waits for these writes.
   */
  sessionEnded(session: Session): (() => Promise<void>)[] {
    const held = [...inbound.of(session)?.held.values() ?? []];
    inbound.set(session, undefined);
    const waiting = held.filter((each) => !each.holding && !each.releasing && !each.isPublished);
    if (session.durable && waiting.length > 0) {
      this.#logDropped(session, waiting, "its session ended");
    }
    return held.map((exchange) => () => this.#abandon(session, exchange));
  }

  async #abandon(session: Session, exchange: Qos2Exchange): Promise<void> {
    await Promise.allSettled([exchange.holding, exchange.releasing]);
    this.#forget(session, exchange);
    if (exchange.isPublished) return;
    if (await exchange.place.store.abandonHold(session.clientId, exchange.packetId, "departed")) {
      this.context.counters.qos2Abandoned++;
    }
  }
}
