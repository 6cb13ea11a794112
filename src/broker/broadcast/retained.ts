import { Fifo } from "../../platform/collections/fifo.ts";
import { errorText } from "../../platform/log/log.ts";
import {
  type LatestStore,
  type Provider,
  StorageClosed,
  type StorageFailure,
} from "../../storage/contract.ts";
import { type Message, recordSize, type StoredRecord } from "../../storage/record.ts";
import { referenceOf } from "../../storage/logs/shared_payload.ts";
import { HeadStart } from "./head_start.ts";
import { LatestScan } from "./latest_scan.ts";
import type { Context } from "../context.ts";
import { type DeliverySource, QUANTUM } from "../session/outbox.ts";
import type { Session } from "../session/session.ts";
import { SessionSlot } from "../session/slot.ts";
import { openLiveQueue, type QueuePoint } from "./live_queue.ts";
import type { BroadcastLog, Recipient } from "./log.ts";
import { logReaders } from "./log_reader.ts";
import type { PublishOrder, WasRetained } from "./publish_order.ts";
import { SHARED_FROM_BYTES, type SharedPayload } from "./shared_payloads.ts";
import { Outgoing } from "../session/outgoing.ts";
import { admit, type MessageSource, qosOf, send } from "../session/sending.ts";

/**
 * The size of one batch of retained messages, as a fraction of `limits.session_queue_bytes`. After
 * a SUBSCRIBE, retained messages are copied in such batches to a persistent session's stored queue.
 */
const COPIED_SHARE = 1 / 4;

export interface RetainedDependencies {
  readonly store: LatestStore;
  /** Returns true for a topic whose message only waits for its deletion. */
  readonly hides: (topic: string) => boolean;
  readonly order: PublishOrder;
  readonly broadcastLog: BroadcastLog;
  readonly logProvider: Provider;
}

interface Request {
  /** The number of its SUBSCRIBE, which may have two requests. */
  readonly subscribe: number;
  readonly scan: LatestScan;
  /**
   * Follows the last message that was queued for the session when the SUBSCRIBE arrived. The retained
   * messages are sent after that message, and before any message that was queued later.
   */
  readonly point: QueuePoint;
  /**
   * Decides which stored retained messages are sent to the new subscription. Undefined until all
   * retained messages published before the SUBSCRIBE are stored.
   */
  wasRetained: WasRetained | undefined;
}

interface RetainedCopy extends StoredRecord {
  /** Undefined for a small payload, which is stored with the message. */
  readonly shared: SharedPayload | undefined;
}

const serving = new SessionSlot<RetainedValues>();

/** Call it in the same event-loop turn in which the subscriptions take effect. */
export function serveRetained(
  session: Session,
  filters: readonly string[],
  deps: RetainedDependencies,
  context: Context,
): void {
  const { store, order } = deps;
  const mayMatch = store.size() > 0 && filters.some((filter) => store.mayMatch?.(filter) ?? true);
  if (!mayMatch && order.retainedSettled) return;
  (serving.of(session) ?? new RetainedValues(session, deps, context)).ask(filters);
}

/**
 * Resolves when the retained messages of the last SUBSCRIBE have gone out, as far as the client takes
 * them at once, or after `mostMs`. Returns undefined if there is nothing to wait for.
 */
export function retainedAhead(session: Session, mostMs: number): Promise<void> | undefined {
  return serving.of(session)?.headStart?.wait(mostMs);
}

/**
 * Sends retained messages to one session after a SUBSCRIBE. It reads them from storage only as fast
 * as the client receives them.
 *
 * Messages published before the SUBSCRIBE arrive first, then the retained messages, then newer
 * messages. For a persistent session, retained QoS 1 and 2 messages are first copied to its stored
 * queue.
 */
class RetainedValues implements DeliverySource, MessageSource, OfflineSearch {
  readonly kind = "retained";
  readonly #requests = new Fifo<Request>();
  /** The copies are written in batches, because each write waits for a commit. */
  #copies: StoredRecord[] = [];
  #copiedBytes = 0;
  #writing = false;
  #awaitsSearch = false;
  /**
   * True after copying retained messages to the session's stored queue has failed. From then on
   * they are sent from memory, as for a non-persistent session.
   */
  #withoutLog = false;
  /** These are sent from memory, before any other retained message. */
  readonly #unlogged = new Fifo<StoredRecord>();
  headStart: HeadStart | undefined;
  /** The filters with unsent messages, oldest first, each with the number of its last SUBSCRIBE. */
  readonly #owed = new Map<string, number>();
  #subscribes = 0;
  /** True if the last turn ended at a full window, or behind the session's other sources. */
  #isHeldUp = false;

  constructor(
    private readonly session: Session,
    private readonly deps: RetainedDependencies,
    readonly context: Context,
  ) {
    const live = openLiveQueue(session, context);
    live.holdAt(live.end);
    serving.set(session, this);
    session.outbox.addSource(this);
  }

  /** The topics that have a pending write come last, so that the others need not wait for it. */
  ask(filters: readonly string[]): void {
    const { session, deps: { store, order } } = this;
    this.#subscribes++;
    for (const filter of filters) {
      this.#owed.delete(filter);
      this.#owed.set(filter, this.#subscribes);
    }
    const pending = order.pendingTopics(filters);
    if (pending === undefined) return this.#askOnceStored(filters);
    // No answer waits behind an earlier request that is stuck.
    const isFirst = this.#requests.length === 0;
    const end = store.next();
    const waited = store.deferred?.snapshot(filters);
    this.#request(filters).wasRetained = (record) =>
      (record.offset < end || waited?.(record) === true) && !pending.has(record.message.topic);
    if (pending.size > 0) this.#askOnceStored([...pending]);
    this.#wake();
    if (!isFirst) return;
    this.headStart?.end();
    this.headStart = new HeadStart(this.context.timers, () => !session.outbox.canSend());
  }

  #askOnceStored(filters: readonly string[]): void {
    const { store, order } = this.deps;
    const request = this.#request(filters);
    order.subscribe(
      this.session,
      store.next(),
      store.deferred?.snapshot(filters),
      (wasRetained) => {
        request.wasRetained = wasRetained;
        this.#wake();
      },
    );
  }

  #request(filters: readonly string[]): Request {
    const wanted = filters.map((filter) => ({ filter, from: 0, deletions: false }));
    const request = {
      subscribe: this.#subscribes,
      scan: new LatestScan("state", this.deps.store, wanted),
      point: openLiveQueue(this.session, this.context).end,
      wasRetained: undefined,
    };
    this.#requests.push(request);
    return request;
  }

  owesValues(filters: readonly string[] | undefined): boolean {
    return filters?.some((filter) => this.#owed.has(filter)) ?? true;
  }

  get awaitsValues(): boolean {
    return !this.#isHeldUp;
  }

  #sentAllBefore(subscribe: number): void {
    for (const [filter, askedBy] of this.#owed) {
      if (askedBy >= subscribe) return;
      this.#owed.delete(filter);
    }
  }

  detached(): void {
    this.headStart?.end();
    this.#wake();
  }

  #wake(): void {
    this.headStart?.stepped();
    if (this.session.link !== undefined) return this.session.outbox.wake(this);
    if (this.#awaitsSearch || this.session.ended) return;
    this.#awaitsSearch = true;
    searchInTurn(this.deps.store, this);
  }

  /**
   * Finishes looking up the retained messages for a SUBSCRIBE whose client has disconnected. An
   * unfinished lookup would hold memory for as long as the client is offline. Most lookups find
   * nothing, so they can end now and free that memory. A lookup that finds a message pauses until
   * the client reconnects.
   */
  async searchOffline(): Promise<void> {
    this.#awaitsSearch = false;
    const { session } = this;
    while (session.link === undefined && !session.ended && serving.of(session) === this) {
      const request = this.#requests.peek();
      if (request === undefined) return this.#endOffline();
      const { scan, wasRetained } = request;
      if (wasRetained === undefined || scan.reading) return;
      const record = scan.value;
      if (record !== undefined) {
        if (wasRetained(record)) return scan.shrink();
        scan.step();
      } else if (scan.filter === undefined) this.#requests.shift();
      else await this.#read(scan);
    }
    session.outbox.wake(this);
  }

  /** Does nothing if retained messages still wait to be sent. */
  #endOffline(): void {
    if (this.#writing || this.#copies.length > 0 || this.#unlogged.length > 0) return;
    if (logReaders.of(this.session)?.hasSentCopies === false) return;
    const live = openLiveQueue(this.session, this.context);
    live.holdAt(undefined);
    live.free();
    this.#end();
  }

  #end(): void {
    this.headStart?.end();
    serving.set(this.session, undefined);
    this.session.outbox.removeSource(this);
  }

  pump(): void {
    const { session } = this;
    this.#isHeldUp = false;
    if (this.#writing) return;
    if (logReaders.of(session)?.hasSentCopies === false) {
      this.#isHeldUp = true;
      return this.#park();
    }
    if (this.#unlogged.length > 0) return this.#sendUnlogged();
    const live = openLiveQueue(session, this.context);
    const request = this.#requests.peek();
    if (this.#copies.length === 0) {
      this.#sentAllBefore(request?.subscribe ?? Infinity);
      live.holdAt(request?.point);
    }
    if (request?.wasRetained !== undefined && live.hasSent(request.point)) {
      this.#walk(request.scan, request.wasRetained);
    } else if (this.#copies.length > 0) this.#write();
    else if (request === undefined) this.#end();
    else {
      // No answer waits for a pending write.
      if (request.wasRetained === undefined) this.headStart?.end();
      this.#park();
      this.#isHeldUp = request.wasRetained !== undefined;
    }
  }

  /** Waits for the session's other sources. No answer waits with it once they fill the window. */
  #park(): void {
    const { session, headStart } = this;
    session.outbox.park(this);
    if (headStart === undefined || headStart.isOver) return;
    // The other sources may have their turn after this one.
    queueMicrotask(() => {
      if (session.outbox.isFull && !session.openRows?.storing) headStart.end();
    });
  }

  #sendUnlogged(): void {
    const { outbox } = this.session;
    for (let sent = 0; sent < QUANTUM && outbox.canSend(); sent++) {
      const record = this.#unlogged.peek();
      if (record === undefined || !this.#offer(record)) break;
      this.#unlogged.shift();
    }
    outbox.wait(this);
  }

  #walk(scan: LatestScan, wasRetained: WasRetained): void {
    const { outbox } = this.session;
    if (scan.reading) return;
    for (let sent = 0; sent < QUANTUM && outbox.canSend(); sent++) {
      const record = scan.value;
      if (record === undefined) {
        if (scan.filter !== undefined) return void this.#read(scan).then(() => this.#wake());
        this.#requests.shift();
        break;
      }
      if (wasRetained(record) && !this.#offer(record)) break;
      scan.step();
      outbox.passedValue();
      if (this.#copiedBytes >= outbox.queueBytes * COPIED_SHARE) return this.#write();
    }
    outbox.wait(this);
  }

  /**
   * Sends or skips one retained message, or returns false if it must wait. For a persistent session,
   * a QoS 1 or 2 message is only collected here, and is sent after it is stored.
   */
  #offer(record: StoredRecord): boolean {
    const { message } = record;
    const { session } = this;
    const grant = session.grant(message);
    if (grant === undefined || this.deps.hides(message.topic)) return true;
    const outgoing = new Outgoing(message);
    outgoing.asState = true;
    const verdict = admit(this, session, outgoing, grant);
    if (verdict === "skip" || verdict === "denied") return true;
    const isCopied = qosOf(this, message, grant) > 0 && !this.#withoutLog && session.keepsRows;
    if (isCopied && verdict !== "undecided") {
      this.#copies.push({ ...record, message: { ...message, onlyFor: session.clientId } });
      this.#copiedBytes += outgoing.bytes;
      return true;
    }
    if (verdict === "send") send(this, session, outgoing, grant);
    else session.outbox.park(this);
    this.#isHeldUp = verdict === "full";
    if (this.#isHeldUp) this.headStart?.end();
    return verdict === "send";
  }

  upcoming(): Iterable<Message> {
    return this.#requests.peek()?.scan.upcoming() ?? [];
  }

  #write(): void {
    const { broadcastLog, broadcastLog: { payloads }, logProvider } = this.deps;
    broadcastLog.beginWrite();
    const copies = this.#copies.map((copy): RetainedCopy => {
      const large = copy.message.payload.length >= SHARED_FROM_BYTES;
      return { ...copy, shared: large ? payloads.claim(copy, logProvider) : undefined };
    });
    this.#copies = [];
    this.#copiedBytes = 0;
    this.#writing = true;
    const reader = logReaders.of(this.session)!;
    const recipients: Recipient[] = [{ owe: (owed) => reader.oweCopy(owed) }];
    const storing = copies.flatMap(({ shared }) => shared?.stored ?? []);
    if (storing.length === 0) return this.#submit(copies, recipients);
    void Promise.all(storing).then((failures) => {
      const failure = failures.find((each) => each !== undefined);
      if (failure === undefined) this.#submit(copies, recipients);
      else this.#written(copies, failure);
    });
  }

  #submit(copies: readonly RetainedCopy[], recipients: readonly Recipient[]): void {
    const { broadcastLog, logProvider } = this.deps;
    const rows = copies.map(({ message, shared }) => ({
      kind: "append" as const,
      store: broadcastLog.store,
      message: shared === undefined ? message : referenceOf(message, shared.offset),
      offset: 0,
    }));
    let hasEnded = false;
    const end = (failure?: StorageFailure) => {
      if (hasEnded) return;
      hasEnded = true;
      if (failure !== undefined) return this.#written(copies, failure);
      rows.forEach(({ offset, message }, i) => {
        const { shared, message: whole } = copies[i];
        if (shared !== undefined) broadcastLog.payloads.referenced(offset, shared);
        broadcastLog.recorded(offset, message, recipients, recordSize(whole));
      });
      this.#written(copies, undefined);
    };
    logProvider.submit({
      rows,
      bytes: rows.reduce((sum, { message }) => sum + recordSize(message), 0),
      unpromised: true,
      // The copies have a queue of their own, so they need not wait for the flush of older rows.
      committed: end,
      settled: end,
    });
    logProvider.hurry?.();
  }

  #written(
    copies: readonly RetainedCopy[],
    failure: StorageFailure | undefined,
  ): void {
    const { broadcastLog } = this.deps;
    broadcastLog.endWrite();
    this.#writing = false;
    for (const copy of copies) {
      if (copy.shared !== undefined) broadcastLog.payloads.unclaim(copy.shared);
      if (failure === undefined) continue;
      this.#withoutLog = true;
      this.#unlogged.push(copy);
    }
    this.#wake();
  }

  async #read(scan: LatestScan): Promise<void> {
    try {
      await scan.read();
    } catch (error) {
      this.#failed(error);
      scan.drop(scan.filter!);
    }
  }

  #failed(error: unknown): void {
    if (error instanceof StorageClosed) return;
    this.context.log.error("cannot serve retained values to a subscriber", {
      client: this.session.clientId,
      error: errorText(error),
    });
  }
}

interface OfflineSearch {
  /** The promise never rejects. */
  searchOffline(): Promise<void>;
}

const waiting = new WeakMap<LatestStore, Fifo<OfflineSearch>>();

/** Searches run one at a time, so that they do not delay the reads of connected clients. */
function searchInTurn(store: LatestStore, search: OfflineSearch): void {
  const known = waiting.get(store);
  if (known !== undefined) return known.push(search);
  const searches = new Fifo<OfflineSearch>();
  waiting.set(store, searches);
  searches.push(search);
  queueMicrotask(async () => {
    while (searches.length > 0) await searches.shift()!.searchOffline();
    waiting.delete(store);
  });
}
