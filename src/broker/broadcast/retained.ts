import { Fifo } from "../../platform/fifo.ts";
import { errorText } from "../../platform/log.ts";
import { isAtBound, type LatestStore, type Provider } from "../../storage/contract.ts";
import { type Message, NO_HEADERS, type QoS, recordSize } from "../../storage/record.ts";
import { LatestScan } from "./latest_scan.ts";
import type { Context } from "../context.ts";
import { isExpired, remainingExpiry } from "../session/delivery.ts";
import { type DeliverySource, QUANTUM } from "../session/outbox.ts";
import type { Session } from "../session/session.ts";
import { SessionSlot } from "../session/slot.ts";
import type { WindowEntry } from "../session/window.ts";
import { liveQueues, type Mark } from "./live_queue.ts";
import type { BroadcastLog, Debt } from "./log.ts";
import { logReaders } from "./log_reader.ts";
import type { PublishOrder, WasRetained } from "./publish_order.ts";

/** Part of `limits.session_queue_bytes` that the copies of one write may take. */
const COPIED_SHARE = 1 / 4;

/** Where retained values are kept, and the log that durable sessions get them through. */
export interface RetainedDependencies {
  readonly store: LatestStore;
  readonly order: PublishOrder;
  readonly broadcastLog: BroadcastLog;
  /** The provider of the log. */
  readonly logProvider: Provider;
}

/** What one SUBSCRIBE asked for. */
interface Request {
  readonly scan: LatestScan;
  /** Its place among the session's broadcasts. */
  readonly mark: Mark;
  /** Undefined until the store has all that was published before. */
  wasRetained: WasRetained | undefined;
}

const serving = new SessionSlot<RetainedValues>();

/** Sends the retained values under `filters`. Called in the turn in which the filters begin to hold. */
export function serveRetained(
  session: Session,
  filters: readonly string[],
  deps: RetainedDependencies,
  context: Context,
): void {
  if (deps.store.size() === 0 && deps.order.retainedSettled) return;
  (serving.of(session) ?? new RetainedValues(session, deps, context)).ask(filters);
}

/**
 * The stored values of broadcast topics on their way to one session, read page by page as its window
 * takes them. They leave after the broadcasts that came before their SUBSCRIBE and before those that came
 * after it. What a durable session is owed at QoS 1 and 2 goes through the log, as copies for it alone.
 */
class RetainedValues implements DeliverySource {
  readonly #requests = new Fifo<Request>();
  /** Gathered over pages and requests, since each write waits for a commit. */
  #copies: Message[] = [];
  #copiedBytes = 0;
  #writing = false;
  /** The log could not be written, so the values leave from memory, as for a clean session. */
  #withoutLog = false;
  /** Copies that the log refused. They leave before anything else. */
  readonly #unlogged = new Fifo<Message>();

  constructor(
    private readonly session: Session,
    private readonly deps: RetainedDependencies,
    private readonly context: Context,
  ) {
    const live = liveQueues.of(session)!;
    live.holdAt(live.mark);
    serving.set(session, this);
    session.outbox.addSource(this);
  }

  ask(filters: readonly string[]): void {
    const { session, deps: { store, order } } = this;
    const wanted = filters.map((filter) => ({ filter, from: 0, deletions: false }));
    const request: Request = {
      scan: new LatestScan("state", store, wanted, undefined),
      mark: liveQueues.of(session)!.mark,
      wasRetained: undefined,
    };
    this.#requests.push(request);
    order.subscribe(session, store.next(), (wasRetained) => {
      request.wasRetained = wasRetained;
      session.outbox.wake(this);
    });
  }

  pump(): void {
    const { session } = this;
    if (this.#writing) return;
    if (logReaders.of(session)?.hasSentCopies === false) return session.outbox.park(this);
    if (this.#unlogged.length > 0) return this.#sendUnlogged();
    const live = liveQueues.of(session)!;
    const request = this.#requests.peek();
    if (this.#copies.length === 0) live.holdAt(request?.mark);
    if (request?.wasRetained !== undefined && live.hasSent(request.mark)) {
      this.#walk(request.scan, request.wasRetained);
    } else if (this.#copies.length > 0) this.#write();
    else if (request !== undefined) session.outbox.park(this);
    else {
      serving.set(session, undefined);
      session.outbox.removeSource(this);
    }
  }

  #sendUnlogged(): void {
    const { outbox } = this.session;
    for (let sent = 0; sent < QUANTUM && outbox.canSend(); sent++) {
      const message = this.#unlogged.peek();
      if (message === undefined || !this.#hand(message)) break;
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
        if (scan.filter !== undefined) return void this.#read(scan);
        this.#requests.shift();
        break;
      }
      if (wasRetained(record) && !this.#hand(record.message)) break;
      scan.step();
      if (this.#copiedBytes >= outbox.queueBytes * COPIED_SHARE) return this.#write();
    }
    outbox.wait(this);
  }

  /** Sends a value, or puts it among the copies. False: there is no room, and it stays next. */
  #hand(message: Message): boolean {
    const { session, context: { clock, counters } } = this;
    const grant = session.grant(message);
    const now = clock.wall();
    if (grant === undefined || isExpired(message, now)) return true;
    if (!session.mayRead(message.topic, undefined)) return true;
    const qos = Math.min(grant.qos, message.qos) as QoS;
    const bytes = recordSize(message);
    if (qos > 0 && !this.#withoutLog && session.durable && logReaders.of(session) !== undefined) {
      this.#copies.push({ ...message, onlyFor: session.clientId });
      this.#copiedBytes += bytes;
      return true;
    }
    if (qos > 0 && !session.outbox.fits(bytes)) return false;
    const delivery = {
      message,
      qos,
      retain: true,
      identifiers: grant.identifiers,
      labels: NO_HEADERS,
      expiry: remainingExpiry(message, now),
    };
    const sent = qos === 0
      ? session.outbox.sendUnacknowledged(delivery)
      : session.outbox.send(this, 0, 0, delivery, bytes) !== undefined;
    if (sent) counters.delivered++;
    else counters.sessionDeliveriesDropped.add("too_large");
    return true;
  }

  #write(): void {
    const { broadcastLog, logProvider } = this.deps;
    const { store } = broadcastLog;
    const rows = this.#copies.map((message) => ({
      kind: "append" as const,
      store,
      message,
      offset: 0,
    }));
    const bytes = this.#copiedBytes;
    this.#copies = [];
    this.#copiedBytes = 0;
    this.#writing = true;
    const reader = logReaders.of(this.session)!;
    const debts: Debt[] = [{ owe: (owed) => reader.oweCopy(owed), lost: () => reader.lost() }];
    logProvider.submit({
      rows,
      bytes,
      settled: (failure) => {
        this.#writing = false;
        if (failure === undefined) {
          for (const { offset, message } of rows) broadcastLog.recorded(offset, message, debts);
        } else if (isAtBound(failure)) rows.forEach(() => broadcastLog.noRoom(debts));
        else {
          this.#withoutLog = true;
          for (const { message } of rows) this.#unlogged.push(message);
        }
        this.session.outbox.wake(this);
      },
    });
    logProvider.hurry?.();
  }

  async #read(scan: LatestScan): Promise<void> {
    try {
      await scan.read();
    } catch (error) {
      this.#failed(error);
      scan.drop(scan.filter!);
    }
    this.session.outbox.wake(this);
  }

  #failed(error: unknown): void {
    this.context.log.error("cannot serve retained values to a subscriber", {
      client: this.session.clientId,
      error: errorText(error),
    });
  }

  acknowledged(_entry: WindowEntry): void {}

  received(_entry: WindowEntry, proceed: () => void): void {
    proceed();
  }

  resend(_entry: WindowEntry): boolean {
    return true;
  }
}
