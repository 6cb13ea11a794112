import { type Nanoseconds, NANOSECONDS_PER_MS } from "../../platform/clock.ts";
import type { Timer } from "../../platform/timers.ts";
import {
  type HoldStore,
  type Provider,
  type PublishEntry,
  type PublishRow,
  StorageFailure,
} from "../../storage/contract.ts";
import { type Message, recordSize, type StoredRecord } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import { type Copies, NO_COPIES } from "./copies.ts";
import type { Answerer, Publisher, PublishRequest } from "./publish.ts";
import { Reason, type ReasonCode, type Refusal } from "../reason.ts";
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
export interface Exchange {
  readonly packetId: number;
  readonly place: HoldPlace;
  state: "holding" | "held" | "releasing";
  expiry: Timer | undefined;
  /** Monotonic ms at which it is abandoned; set once it is held. */
  expiresAt: number;
  /** Repeats of the PUBLISH that wait for the hold to be stored. */
  repeats: number[];
  /** The release under way: a PUBREL of the next connection hears the same outcome. */
  releasing: Promise<Release> | undefined;
  /** What goes before its release is stored already: the retained value, or the copy of shared groups. */
  ahead: boolean;
  /** Its publisher asked for that, or may have: of a hold found at the start it is not known unread. */
  mayRetain: boolean;
}

/** What one session has begun at QoS 2 and not ended. */
class InboundExchanges {
  /** Publishes not yet released, by packet identifier. */
  readonly held = new Map<number, Exchange>();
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
  for (const { state } of inbound.of(session)?.held.values() ?? []) if (state !== "holding") held++;
  return held;
}

/** A request to a control topic was refused, so no PUBREL is to come for it. */
export function forgetApplied(session: Session, packetId: number): void {
  inbound.of(session)?.applied.delete(packetId);
}

function exchangesOf(session: Session): InboundExchanges {
  let exchanges = inbound.of(session);
  if (exchanges === undefined) inbound.set(session, exchanges = new InboundExchanges());
  return exchanges;
}

function newExchange(packetId: number, place: HoldPlace, state: Exchange["state"]): Exchange {
  return {
    packetId,
    place,
    state,
    expiry: undefined,
    expiresAt: Infinity,
    repeats: [],
    releasing: undefined,
    ahead: false,
    mayRetain: true,
  };
}

export interface ExactlyOncePolicy {
  /** `broker.qos2.max_inflight_per_client`. */
  readonly maxInflightPerClient: number;
  /** `broker.qos2.expires_after`. */
  readonly expiresAfterMs: number;
}

/** What a PUBREL is answered: PUBCOMP with `code`, or the connection ends with `refusal`. */
export type Release =
  | { readonly code: typeof Reason.Success | typeof Reason.PacketIdentifierNotFound }
  | { readonly refusal: Refusal };

/** QoS 2 publishes of clients: held from PUBREC to PUBREL in the store of their topic. */
export class ExactlyOnce {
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
    answerer: Answerer,
    token: number,
  ): void {
    const repeated = inbound.of(session)?.held.get(packetId);
    if (repeated !== undefined) {
      // A repeat is answered again, and held once.
      if (repeated.state === "holding") repeated.repeats.push(token);
      else answerer.answered(token, undefined);
      return;
    }
    const { publisher } = this;
    const route = publisher.destinations.routes.route(request.topic);
    const refusal = publisher.refusal(request, route, session.access?.rules) ??
      this.#tooMany(session);
    if (refusal !== undefined) {
      return publisher.refuse(request, session.clientId, answerer, token, refusal);
    }
    const channel = route.kind === "channel" ? route.channel : undefined;
    const place = channel === undefined ? this.logPlace : {
      store: channel.store,
      provider: channel.provider,
      channel,
    };
    const exchange = newExchange(packetId, place, "holding");
    exchange.mayRetain = request.retain;
    exchangesOf(session).held.set(packetId, exchange);
    place.provider.submit(
      new HoldEntry(
        this,
        session,
        exchange,
        this.#message(session, request, channel),
        answerer,
        token,
      ),
    );
  }

  #message(session: Session, request: PublishRequest, channel: Destination | undefined): Message {
    if (channel === undefined) return this.publisher.broadcastMessage(request, session.clientId);
    if (channel.kind === "queue" && request.retain) channel.retainIgnored++;
    const retain = request.retain && channel.kind !== "queue";
    return this.publisher.channelMessage(request, session.clientId, retain);
  }

  /** The hold's write came back. */
  held(
    session: Session,
    exchange: Exchange,
    message: Message,
    answerer: Answerer,
    token: number,
    failure: StorageFailure | undefined,
  ): void {
    const tokens = [token, ...exchange.repeats];
    exchange.repeats = [];
    if (failure !== undefined) {
      inbound.of(session)?.held.delete(exchange.packetId);
      for (const each of tokens) {
        this.publisher.failed(message.topic, session.clientId, answerer, each, failure);
      }
      return;
    }
    exchange.state = "held";
    this.#expireIn(session, exchange, this.policy.expiresAfterMs);
    for (const each of tokens) answerer.answered(each, undefined);
    if (session.ended) this.leave(session.clientId, [this.#abandoning(session, exchange)]);
  }

  #expireIn(session: Session, exchange: Exchange, delayMs: number): void {
    exchange.expiresAt = this.context.clock.monotonic() + delayMs;
    this.#armExpiry(session, exchange);
  }

  #armExpiry(session: Session, exchange: Exchange): void {
    const leftMs = exchange.expiresAt - this.context.clock.monotonic();
    exchange.expiry = this.context.timers.after(leftMs, () => {
      const present = inbound.of(session)?.held.get(exchange.packetId);
      if (present !== exchange || exchange.state !== "held") return;
      inbound.of(session)?.held.delete(exchange.packetId);
      this.leave(session.clientId, [this.#abandoning(session, exchange)]);
    });
  }

  /** A hold found at the start, with the session it belongs to. */
  restore(session: Session, packetId: number, place: HoldPlace, heldAt: Nanoseconds): void {
    const exchange = newExchange(packetId, place, "held");
    exchangesOf(session).held.set(packetId, exchange);
    const waitedMs = Number((this.context.clock.wall() - heldAt) / NANOSECONDS_PER_MS);
    this.#expireIn(session, exchange, this.policy.expiresAfterMs - Math.max(0, waitedMs));
  }

  // ----------------------------------------------------------------------------- control requests

  /**
   * A request to a control topic at QoS 2: true when it is to be carried out, false for a repeat, a
   * refusal when too many exchanges are open. It is no record, so nothing of it outlives the broker.
   */
  apply(session: Session, packetId: number): boolean | Refusal {
    if (inbound.of(session)?.applied.has(packetId)) return false;
    const refusal = this.#tooMany(session);
    if (refusal !== undefined) return refusal;
    exchangesOf(session).applied.add(packetId);
    return true;
  }

  #tooMany(session: Session): Refusal | undefined {
    const { maxInflightPerClient } = this.policy;
    const exchanges = inbound.of(session);
    if (exchanges === undefined) return undefined;
    if (exchanges.held.size + exchanges.applied.size < maxInflightPerClient) return undefined;
    return {
      code: Reason.QuotaExceeded,
      reason:
        `more unfinished QoS 2 publishes than broker.qos2.max_inflight_per_client (${maxInflightPerClient})`,
      counted: "inflight allowance exceeded",
    };
  }

  // ------------------------------------------------------------------------------------- releases

  /** A PUBREL: the record is written, and only then is PUBCOMP due. */
  release(session: Session, packetId: number): Promise<Release> {
    const exchange = inbound.of(session)?.held.get(packetId);
    if (exchange === undefined || exchange.state === "holding") {
      const known = inbound.of(session)?.applied.delete(packetId) === true;
      return Promise.resolve({ code: known ? Reason.Success : Reason.PacketIdentifierNotFound });
    }
    return exchange.releasing ??= this.#release(session, exchange);
  }

  async #release(session: Session, exchange: Exchange): Promise<Release> {
    exchange.state = "releasing";
    exchange.expiry?.cancel();
    try {
      const code = await this.#write(session, exchange);
      inbound.of(session)?.held.delete(exchange.packetId);
      return { code };
    } catch (error) {
      exchange.state = "held";
      exchange.releasing = undefined;
      this.#armExpiry(session, exchange);
      if (session.ended) this.leave(session.clientId, [this.#abandoning(session, exchange)]);
      return { refusal: this.#releaseRefusal(exchange, error) };
    }
  }

  #releaseRefusal(exchange: Exchange, error: unknown): Refusal {
    if (!(error instanceof StorageFailure)) throw error;
    if (error.kind === "failed") {
      this.context.counters.storageErrors.add(exchange.place.store.channel);
    }
    const code: ReasonCode = error.kind === "full"
      ? Reason.QuotaExceeded
      : Reason.ImplementationSpecificError;
    return { code, reason: `the release could not be stored and stays held: ${error.message}` };
  }

  /**
   * Releases of a session reach their stores in the order of its PUBRELs, whatever each has to read
   * before: a subscriber gets what one client published in that client's order.
   */
  async #write(
    session: Session,
    exchange: Exchange,
  ): Promise<typeof Reason.Success | typeof Reason.PacketIdentifierNotFound> {
    const exchanges = exchangesOf(session);
    const before = exchanges.releases;
    let handedOver!: () => void;
    exchanges.releases = new Promise((resolve) => handedOver = resolve);
    try {
      await before;
      return await this.#writeInTurn(session, exchange, handedOver);
    } finally {
      handedOver();
    }
  }

  async #writeInTurn(
    session: Session,
    exchange: Exchange,
    handedOver: () => void,
  ): Promise<typeof Reason.Success | typeof Reason.PacketIdentifierNotFound> {
    const { place, packetId } = exchange;
    const message = await this.#read(session, exchange);
    if (message !== undefined) await this.#ahead(exchange, message);
    const copies = message === undefined || place.channel?.kind === "queue"
      ? NO_COPIES
      : this.publisher.copies(message, place.channel);
    const apart = copies.filter(({ provider }) => provider !== place.provider);
    const together = copies.filter(({ provider }) => provider === place.provider)
      .flatMap(({ rows }) => rows);
    const written: Copies[] = [];
    let record: StoredRecord | undefined;
    try {
      for (const each of apart) {
        await storeApart(each);
        written.push(each);
      }
      const { clientId } = session;
      const released = place.store.releaseHold(clientId, packetId, together, (record) => {
        for (const each of copies) each.accepted();
        const { offset, message } = record;
        if (place.channel === undefined) this.publisher.releasedBroadcast(offset, message);
        else this.publisher.releasedRecord(place.channel, offset, message);
      });
      handedOver();
      record = await released;
    } catch (error) {
      for (const each of copies) each.refused(written.includes(each));
      throw error;
    }
    if (record !== undefined) return Reason.Success;
    for (const each of copies) each.refused(written.includes(each));
    return Reason.PacketIdentifierNotFound;
  }

  /** What is held, where something but its store asks for it; nobody does of a job. */
  async #read(
    session: Session,
    { place, packetId, mayRetain }: Exchange,
  ): Promise<Message | undefined> {
    const { channel, store } = place;
    const { copying, hasGroups } = this.publisher;
    if (channel?.kind === "queue") return undefined;
    const asked = copying.length > 0 || (channel === undefined ? mayRetain : hasGroups);
    return asked ? await store.held(session.clientId, packetId) : undefined;
  }

  /**
   * What is stored just before the release, once: a retained broadcast's value, the copy that shared groups
   * over a channel are owed.
   */
  async #ahead(exchange: Exchange, message: Message): Promise<void> {
    if (exchange.ahead) return;
    if (exchange.place.channel !== undefined) {
      if (!this.publisher.hasGroups) return;
      await this.publisher.copyToGroups(message);
    } else if (message.retain) await this.publisher.retain(message);
    else return;
    exchange.ahead = true;
  }

  // --------------------------------------------------------------------------------------- ending

  /** The session ends: the writes by which everything it holds goes with it, counted. */
  sessionEnded(session: Session): (() => Promise<void>)[] {
    const exchanges = inbound.of(session);
    if (exchanges === undefined) return [];
    inbound.set(session, undefined);
    return [...exchanges.held.values()].filter(({ state }) => state === "held")
      .map((exchange) => this.#abandoning(session, exchange));
  }

  #abandoning({ clientId }: Session, exchange: Exchange): () => Promise<void> {
    exchange.expiry?.cancel();
    const { packetId, place } = exchange;
    return async () => {
      if (!await place.store.abandonHold(clientId, packetId, "departed")) return;
      this.context.counters.qos2Abandoned++;
      if (!exchange.ahead || place.channel !== undefined) return;
      this.context.log.warn("an abandoned QoS 2 publish had its value retained before", {
        client: clientId,
      });
    };
  }
}

/** Copies that another provider keeps are stored first. @throws StorageFailure */
async function storeApart({ provider, rows, bytes }: Copies): Promise<void> {
  if (rows.length === 0) return;
  const failure = await new Promise<StorageFailure | undefined>((settled) =>
    provider.submit({ rows, bytes, settled })
  );
  if (failure !== undefined) throw failure;
}

class HoldEntry implements PublishEntry {
  readonly rows: readonly PublishRow[];
  readonly bytes: number;

  constructor(
    private readonly exactlyOnce: ExactlyOnce,
    private readonly session: Session,
    private readonly exchange: Exchange,
    private readonly message: Message,
    private readonly answerer: Answerer,
    private readonly token: number,
  ) {
    this.bytes = recordSize(message);
    const heldAt = message.timestamp;
    const hold = {
      clientId: session.clientId,
      packetId: exchange.packetId,
      heldAt,
      message,
    };
    this.rows = [{ kind: "hold", store: exchange.place.store, hold, offset: 0 }];
  }

  settled(failure: StorageFailure | undefined): void {
    const { exactlyOnce, session, exchange, message, answerer, token } = this;
    exactlyOnce.held(session, exchange, message, answerer, token, failure);
  }
}
