import { errorText } from "../../platform/log.ts";
import type { LatestStore, Provider, PublishRow } from "../../storage/contract.ts";
import { Pass } from "../channels/latest_pass.ts";
import { type Message, NO_HEADERS, recordSize, type StoredRecord } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import { isExpired, remainingExpiry } from "../session/delivery.ts";
import type { BroadcastLog } from "./log.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry } from "../session/window.ts";
import { QUANTUM, type Source } from "../session/outbox.ts";
import { logReaders } from "./log_reader.ts";
import type { Delivery } from "../session/link.ts";

/** Part of `limits.session_queue_bytes` that copies of one page may take, so that none is shed. */
const COPIED_SHARE = 1 / 4;

/** Where retained values are kept, and the log that durable sessions get them through. */
export interface RetainedParts {
  readonly store: LatestStore;
  readonly broadcastLog: BroadcastLog;
  /** The provider of the log. */
  readonly logProvider: Provider;
}

/**
 * The stored values of broadcast topics on their way to one session, after a SUBSCRIBE: read
 * page by page as its window takes them, never the whole store at once. What a durable session is owed
 * at QoS 1 and 2 goes through the log, as copies for it alone.
 */
export class RetainedPass implements Source {
  readonly #pass: Pass;
  /** Copies of this page are being written to the log. */
  #copying = false;
  #onWire = 0;
  #ended = false;

  constructor(
    private readonly session: Session,
    private readonly parts: RetainedParts,
    filters: readonly string[],
    private readonly context: Context,
  ) {
    const wanted = filters.map((filter) => ({ filter, from: 0, deletions: false }));
    this.#pass = new Pass("state", parts.store, wanted, undefined);
    session.outbox.addSource(this);
    logReaders.of(session)?.addSource(this);
    session.outbox.wait(this);
  }

  pump(): void {
    if (this.#copying || this.#ended) return;
    const copies = new Copies(this.session.outbox.queueBytes * COPIED_SHARE);
    for (let sent = 0; sent < QUANTUM && this.#pass.value !== undefined; sent++) {
      if (!this.session.outbox.canSend()) break;
      if (!this.#hand(this.#pass.value, copies)) break;
      this.#pass.step();
    }
    if (copies.messages.length > 0) return this.#copy(copies.messages);
    if (this.#pass.value !== undefined) return this.session.outbox.wait(this);
    if (this.#pass.filter !== undefined) void this.#read();
    else this.#endIfDone();
  }

  /** Hands a value over, or puts it among `copies`. False: no room, it stays next. */
  #hand(record: StoredRecord, copies: Copies): boolean {
    const { session, context } = this;
    const { message } = record;
    const grant = session.grant(message);
    const now = context.clock.wall();
    if (grant === undefined || isExpired(message, now)) return true;
    if (!session.mayRead(message.topic, undefined)) return true;
    const qos = Math.min(grant.qos, message.qos) as 0 | 1 | 2;
    const bytes = recordSize(message);
    const reader = logReaders.of(session);
    if (qos > 0 && reader !== undefined && session.durable) {
      // The log sends them as the window lets: no more of them wait there than one page.
      if (reader.length > 0) {
        session.outbox.park(this);
        return false;
      }
      return copies.add({ ...message, onlyFor: session.clientId }, bytes);
    }
    if (qos > 0 && !session.outbox.fits(bytes)) return false;
    this.#send(record, {
      message,
      qos,
      retain: true,
      identifiers: grant.identifiers,
      labels: NO_HEADERS,
      expiry: remainingExpiry(message, now),
    }, bytes);
    return true;
  }

  #send(
    record: StoredRecord,
    delivery: Delivery,
    bytes: number,
  ): void {
    const { session, context } = this;
    const sent = delivery.qos === 0
      ? session.outbox.sendUnacknowledged(delivery)
      : session.outbox.send(this, record.offset, 0, delivery, bytes) !== undefined;
    if (sent && delivery.qos > 0) this.#onWire++;
    if (sent) context.counters.delivered++;
    else context.counters.sessionDeliveriesDropped.add("too_large");
  }

  /** One entry for all: they are owed to this session together. */
  #copy(copies: readonly Message[]): void {
    this.#copying = true;
    const { broadcastLog, logProvider } = this.parts;
    const rows = copies.map((message): PublishRow & { message: Message } => ({
      kind: "append",
      store: broadcastLog.store,
      message,
      offset: 0,
    }));
    let bytes = 0;
    for (const message of copies) bytes += recordSize(message);
    logProvider.submit({
      rows,
      bytes,
      settled: (failure) => {
        this.#copying = false;
        const reader = logReaders.of(this.session);
        if (failure === undefined) {
          const debts = reader === undefined || this.session.ended ? [] : [reader];
          for (const { offset, message } of rows) broadcastLog.recorded(offset, message, debts);
        } else if (failure.kind === "full" && reader !== undefined) {
          for (const _ of rows) broadcastLog.noRoom([reader]);
        } else this.#failed(failure);
        this.session.outbox.wait(this);
      },
    });
  }

  async #read(): Promise<void> {
    if (this.#pass.reading) return;
    try {
      await this.#pass.read();
      this.session.outbox.wake(this);
    } catch (error) {
      this.#failed(error);
      this.#end();
    }
  }

  #failed(error: unknown): void {
    this.context.counters.storageErrors.add("retained");
    this.context.log.error("cannot serve retained values to a subscriber", {
      client: this.session.clientId,
      error: errorText(error),
    });
  }

  /** Nothing left to read or to be acknowledged: the session need not know of the pass any more. */
  #endIfDone(): void {
    if (this.#pass.filter === undefined && !this.#copying) this.#end();
  }

  #end(): void {
    this.#ended = true;
    if (this.#onWire > 0) return;
    this.session.outbox.removeSource(this);
    logReaders.of(this.session)?.removeSource(this);
  }

  acknowledged(_entry: WindowEntry): void {
    this.#onWire--;
    if (this.#ended) this.#end();
  }

  received(_entry: WindowEntry, proceed: () => void): void {
    proceed();
  }

  resend(_entry: WindowEntry): boolean {
    return true;
  }
}

/** Values that go to the log in one entry. */
class Copies {
  readonly messages: Message[] = [];
  #bytes = 0;

  constructor(private readonly maximumBytes: number) {}

  /** False: enough for now. One is always taken. */
  add(message: Message, bytes: number): boolean {
    if (this.messages.length > 0 && this.#bytes + bytes > this.maximumBytes) return false;
    this.messages.push(message);
    this.#bytes += bytes;
    return true;
  }
}
