/** The publications that may need more than one write. `one_row.ts` has the commoner ones. */
import {
  isAtBound,
  isOutage,
  type LatestStore,
  type Provider,
  type PublishRow,
  type StorageFailure,
} from "../../storage/contract.ts";
import {
  type BorrowedMessage,
  type Message,
  type Offset,
  ownedMessage,
  recordSize,
} from "../../storage/record.ts";
import { isAlert, isSystem } from "../../topics/filter.ts";
import type { Audience } from "../broadcast/broadcast.ts";
import type { Release } from "./copies.ts";
import type { BroadcastLog, MemoryRecipient, Recipient } from "../broadcast/log.ts";
import {
  type Accepted,
  type Backpressure,
  type Pipeline,
  type PublishCallback,
  submitTo,
} from "./pipeline.ts";
import type { Session } from "../session/session.ts";
import type { ShareGroup } from "../share/group.ts";
import { type Destination, SENT_AT_ONCE } from "../destination.ts";
import { appended } from "../../platform/collections/appended.ts";
import type { OrderSlot } from "../../platform/async/in_order.ts";
import type { ValueWrite, ValueWriteResult } from "./value_writes.ts";
import {
  type ChannelRow,
  channelRow,
  deliveryCostIn,
  type LogRow,
  passesUnstored,
  passOn,
  reportRecord,
} from "./one_row.ts";

/**
 * Shared subscriptions read their queued messages from the broadcast log. Ordinary subscribers read
 * that log too, and `groupCopy` tells them to skip the copy.
 */
function copyRow(broadcastLog: BroadcastLog, message: BorrowedMessage): LogRow {
  return {
    kind: "append",
    store: broadcastLog.store,
    message: { ...message, groupCopy: true },
    offset: 0,
  };
}

/** The rows of one publish that go to the same provider, and therefore into one transaction. */
interface ProviderRows {
  readonly home: Provider;
  readonly rows: readonly PublishRow[];
  readonly bytes: number;
}

/**
 * The base class for a publish that may need several storage writes:
 *
 * 1. The message in its channel, or as a retained message.
 * 2. Copies for AMQP queues, SQL tables and bridges.
 * 3. A copy for persistent sessions and shared subscriptions.
 *
 * Writes to the same provider share a transaction. If any write fails, the publish is
 * refused, with one exception. If the configured `max_bytes` limit leaves no space for write 3, the
 * publish is accepted without it, and those subscribers lose the message. A full disk gets no such
 * exception.
 */
abstract class GeneralPublication implements Backpressure {
  overloaded: Provider | undefined;
  protected readonly message: BorrowedMessage;
  protected readonly bytes: number;
  /** True if a retained message is handed to storage before any later SUBSCRIBE is handled. */
  protected retainsAtOnce = false;
  /** The recipients that get the message from memory, because `logRow` found no room. */
  protected fromMemory: readonly MemoryRecipient[] | undefined;
  #pending = 0;
  #failure: StorageFailure | undefined;
  #written: Provider[] = [];
  /** Submits the write that completes a QoS 2 publish, once all other providers have succeeded. */
  #last: (() => void) | undefined;
  #afterLast: (() => void) | undefined;
  #release: Release | undefined;

  constructor(
    protected readonly publisher: Pipeline,
    protected readonly accepted: Accepted,
    protected readonly callback: PublishCallback,
    private readonly token: number,
  ) {
    this.message = accepted.message;
    this.bytes = recordSize(accepted.message);
  }

  get fanOut(): number {
    return this.accepted.subscribers.length;
  }

  /**
   * The publish is refused if this write fails. Undefined if the topic has no channel and the
   * RETAIN flag is not set.
   */
  protected abstract readonly required: ChannelRow | undefined;
  /** Undefined if no persistent session or shared subscription needs the message. */
  protected abstract readonly logRow: LogRow | undefined;
  /** Those for whom `logRow` is stored. */
  protected abstract readonly recipients: readonly Recipient[];
  protected abstract readonly reach: number;
  /** True if no subscription matches an ordinary topic. */
  protected get unmatched(): boolean {
    const { channel, subscribers, groups } = this.accepted;
    return channel === undefined && subscribers.length === 0 && groups.length === 0;
  }

  protected requiredStored(): void {}
  /** Delivers the message after the acknowledgement. `logged` is true if `logRow` was stored. */
  protected abstract answered(logged: boolean): void;
  /** If `passedOn` is true, the message is still sent to the connected subscribers. */
  protected abstract refused(passedOn: boolean): void;
  protected abstract passesOn(failure: StorageFailure): boolean;

  submit(release?: Release): this {
    const { logRow, publisher } = this;
    const logHome = logRow === undefined ? undefined : publisher.homeOf(logRow.store);
    this.#pending = 1;
    this.#release = release;
    let logged = logRow === undefined;
    for (const part of this.#requiredRows(release)) {
      const logs = part.home === logHome;
      logged ||= logs;
      if (!logs && this.#mayWait() && this.#defers(part)) continue;
      const enter = () => this.#write(part, logs ? logRow : undefined);
      if (part.home !== release?.provider) enter();
      else {
        this.#last = () => {
          enter();
          release.submitted();
        };
      }
    }
    if (!logged) this.#logAlone(logHome!, logRow!);
    for (const { provider, rows, bytes, unstored } of this.accepted.copies) {
      if (unstored === undefined) continue;
      // These rows get no mark, because the publish may still be refused when they are stored.
      this.#enter(provider, rows, bytes, (failure) => {
        if (failure !== undefined) unstored();
        this.#done(undefined);
      }, { joint: this.callback.joint });
    }
    this.#done(undefined);
    return this;
  }

  /**
   * Delays `then` until the last write of a QoS 2 publish is submitted, or until the publish fails.
   * Returns false, and never calls `then`, if no such write is waiting.
   */
  protected onceSubmitted(then: () => void): boolean {
    if (this.#last === undefined) return false;
    this.#afterLast = then;
    return true;
  }

  #requiredRows(release: Release | undefined): readonly ProviderRows[] {
    const { required, accepted: { copies }, publisher } = this;
    const parts: ProviderRows[] = release === undefined
      ? []
      : [{ home: release.provider, rows: [release.row], bytes: 0 }];
    if (required !== undefined) {
      const home = publisher.homeOf(required.store);
      addPart(parts, { home, rows: [required], bytes: this.bytes });
    }
    for (const { provider: home, rows, bytes, unstored } of copies) {
      if (rows.length > 0 && unstored === undefined) addPart(parts, { home, rows, bytes });
    }
    return parts;
  }

  #mayWait(): boolean {
    const { publisher, message, callback: { silentAtQos0, joint, markIn } } = this;
    // A joint write is submitted later, so deferred rows would overtake it.
    if (message.qos > 0 || !silentAtQos0 || joint !== undefined) return false;
    // Deferred rows carry no mark.
    if (markIn !== undefined) return false;
    if (!message.retain) return true;
    if (!this.retainsAtOnce || message.payload.length === 0 || this.logRow !== undefined) {
      return false;
    }
    // The retry of an earlier write would overwrite this value.
    if (publisher.values.follows(message.topic)) return false;
    if (this.accepted.copies.some(({ rows, defer }) => rows.length > 0 && !defer)) return false;
    return publisher.destinations.beginRetainedWait();
  }

  /** Returns true if the rows wait for a later commit, and the publish goes on without them. */
  #defers({ home, rows }: ProviderRows): boolean {
    const { publisher, message, callback: { user, address } } = this;
    const values = rows[0].kind === "retain" ? rows[0].store.deferred : undefined;
    const copies = this.accepted.copies.find((each) => each.defer && each.provider === home);
    // Rows that share their transaction with another write of the publish stay with it.
    if (rows.length !== (values ? 1 : 0) + (copies?.rows.length ?? 0)) return false;
    const lost = reportLoss(publisher, message.topic, message.clientId, { user, address });
    if (copies?.defer?.(lost) === false) return false;
    values?.set(ownedMessage(message), lost);
    this.#written = appended(this.#written, home);
    if (!home.accepting) this.overloaded = home;
    return true;
  }

  #write(part: ProviderRows, logRow: LogRow | undefined): void {
    const { required, publisher: { values }, message: { topic } } = this;
    const followed = (logRow !== undefined || values.follows(topic)) &&
      required !== undefined && part.rows.includes(required);
    const write = followed ? values.begin(topic) : undefined;
    if (logRow !== undefined) {
      if (write?.awaited !== true) return this.#together(part, logRow, write);
      this.#noRoomInLog();
    }
    this.#alone(part, write);
  }

  #together(part: ProviderRows, logRow: LogRow, write: ValueWrite | undefined): void {
    const { home, rows, bytes } = part;
    this.#enterLog(home, [...rows, logRow], bytes + this.bytes, (failure) => {
      if (!isAtBound(failure)) return this.#settled(part, write, failure);
      // The provider is at `max_bytes`, so retry without the log row.
      this.#noRoomInLog();
      if (write === undefined) this.#retry(part, write, "again");
      else this.publisher.values.noRoom(write, (verdict) => this.#retry(part, write, verdict));
    });
  }

  /** Called when `max_bytes` leaves no space for `logRow`. */
  #noRoomInLog(): void {
    const { publisher, accepted: { subscribers, groups, copies }, recipients } = this;
    const { broadcastLog } = publisher.destinations;
    this.fromMemory = broadcastLog.noRoom(recipients);
    const others = subscribers.length + groups.length - recipients.length + this.fromMemory.length;
    // An AMQP publisher is itself the first of the copies.
    if (this.required !== undefined || others > 0 || copies.length > 1) return;
    this.callback.reachedNobody?.(publisher.homeOf(broadcastLog.store));
  }

  #retry(part: ProviderRows, write: ValueWrite | undefined, verdict: ValueWriteResult): void {
    if (verdict === "again") this.#alone(part, write);
    else if (verdict === "replaced") {
      const rows = part.rows.filter((row) => row !== this.required);
      if (rows.length > 0) this.#alone({ ...part, rows }, undefined);
    } else return this.#done(verdict);
    this.#done(undefined);
  }

  #alone(part: ProviderRows, write: ValueWrite | undefined): void {
    this.#enter(part.home, part.rows, part.bytes, (failure) => this.#settled(part, write, failure));
  }

  #settled(
    part: ProviderRows,
    write: ValueWrite | undefined,
    failure: StorageFailure | undefined,
  ): void {
    if (write !== undefined) this.publisher.values.settled(write, failure);
    if (failure === undefined) this.#partStored(part);
    this.#done(failure);
  }

  #partStored({ rows, home }: ProviderRows): void {
    if (this.required !== undefined && rows.includes(this.required)) this.requiredStored();
    this.#written = appended(this.#written, home);
  }

  #logAlone(home: Provider, logRow: LogRow): void {
    this.#enterLog(home, [logRow], this.bytes, (failure) => {
      if (!isAtBound(failure)) return this.#done(failure);
      this.#noRoomInLog();
      this.#done(undefined);
    });
  }

  #enterLog(
    home: Provider,
    rows: readonly PublishRow[],
    bytes: number,
    settled: (failure: StorageFailure | undefined) => void,
  ): void {
    const { broadcastLog } = this.publisher.destinations;
    broadcastLog.beginWrite();
    this.#enter(home, rows, bytes, (failure) => {
      broadcastLog.endWrite();
      settled(failure);
    });
  }

  #enter(
    home: Provider,
    rows: readonly PublishRow[],
    bytes: number,
    settled: (failure: StorageFailure | undefined) => void,
    how: Pick<PublishCallback, "joint" | "markIn"> = this.callback,
  ): void {
    this.#pending++;
    const entry = { rows, bytes, reach: this.reach, settled };
    this.overloaded = submitTo(home, entry, how) ?? this.overloaded;
  }

  #done(failure: StorageFailure | undefined): void {
    this.#failure ??= failure;
    if (--this.#pending > 0) return;
    const last = this.#last;
    if (last !== undefined) {
      this.#last = undefined;
      const goesOn = this.#failure === undefined;
      if (goesOn) last();
      this.#afterLast?.();
      if (goesOn) return;
    }
    const { publisher, message } = this;
    if (this.#failure !== undefined) {
      const { topic, clientId } = message;
      const passedOn = this.passesOn(this.#failure);
      for (const copies of this.accepted.copies) {
        const written = this.#written.includes(copies.provider);
        const needsRows = copies.rows.length > 0 && copies.unstored === undefined;
        if (written && copies.permanent && this.#release !== undefined) {
          this.#release.copiedTo.push(copies.provider);
          copies.accepted();
        } else if (passedOn && (written || !needsRows)) copies.accepted();
        else copies.refused(written);
      }
      if (this.#written.length > 0) this.callback.partlyStored?.();
      publisher.failed(topic, clientId, this.callback, this.token, this.#failure, passedOn);
      // Another provider may have stored the log row anyway. Report it with no recipients.
      const { logRow } = this;
      if (logRow !== undefined && logRow.offset > 0) {
        publisher.destinations.broadcastLog.recorded(logRow.offset, logRow.message, []);
      }
      this.refused(passedOn);
      return;
    }
    for (const copies of this.accepted.copies) copies.accepted();
    if (this.callback.taken !== undefined) this.#reportTaken();
    publisher.stored(this.accepted.channel, this.message, this.callback, this.token);
    this.answered((this.logRow?.offset ?? 0) > 0);
  }

  #reportTaken(): void {
    const { required, accepted: { channel } } = this;
    if (this.unmatched && required === undefined && this.accepted.copies.length === 0) return;
    this.callback.taken!(this.message, channel === undefined ? 0 : required!.offset);
  }
}

/** A new connection counts as unreached, because it may have read the older retained message. */
function unreached(
  sessions: readonly Session[],
  reached: WeakSet<object> | undefined,
): readonly Session[] {
  return reached ? sessions.filter(({ link }) => !(link && reached.has(link))) : sessions;
}

/** Stores and delivers a publish on an ordinary topic. */
export class BroadcastPublication extends GeneralPublication {
  protected readonly required: ChannelRow | undefined;
  protected readonly logRow: LogRow | undefined;
  protected readonly reach: number;
  readonly #audience: Audience;
  protected readonly recipients: readonly Recipient[];
  readonly #liveGroups: readonly ShareGroup[];
  /**
   * Keeps the message from overtaking an earlier publish. Undefined if it does not have to wait.
   */
  #place: OrderSlot | undefined;
  /** True if the message is sent to subscribers without waiting for its storage write to finish. */
  #ahead = false;
  #valueWritten: ((offset: Offset) => void) | undefined;

  constructor(
    publisher: Pipeline,
    accepted: Accepted,
    callback: PublishCallback,
    token: number,
  ) {
    super(publisher, accepted, callback, token);
    const { message, subscribers, groups } = accepted;
    const { broadcast, broadcastLog, retained } = publisher.destinations;
    this.#audience = broadcast.audience(message, subscribers);
    const { recipients, live } = this.#audience;
    this.reach = recipients.length + SENT_AT_ONCE * live.length;
    const keeping = groups.filter((group) => group.keeps(message));
    this.recipients = keeping.length === 0 ? recipients : [...recipients, ...keeping];
    this.#liveGroups = keeping.length === groups.length
      ? []
      : groups.filter((group) => !keeping.includes(group));
    this.required = message.retain ? retainRow(retained, message) : undefined;
    this.logRow = this.recipients.length === 0
      ? undefined
      : { kind: "append", store: broadcastLog.store, message, offset: 0 };
  }

  override submit(release?: Release): this {
    const stores = release !== undefined || this.logRow !== undefined ||
      this.accepted.copies.length > 0;
    const { order } = this.publisher.destinations.broadcast;
    this.retainsAtOnce = order.isOpen;
    const place = this.#place = order.publish(this.message, stores);
    if (place === undefined) return super.submit(release);
    const submit = () => {
      super.submit(release);
      if (this.message.retain && this.onceSubmitted(() => order.liftBar())) order.bar();
    };
    if (!order.goesAhead(this.message) || this.callback.retrying) {
      order.handOver(submit);
      return this;
    }
    this.#ahead = true;
    if (this.message.retain) this.#valueWritten = order.writing(this.message.topic);
    const owned = this.#toDeliver();
    order.handOver(submit);
    let waits = !this.unmatched;
    place(() => {
      waits = false;
      this.#deliver(owned, false);
    });
    if (waits) order.hurry();
    return this;
  }

  protected answered(logged: boolean): void {
    if (this.unmatched && !isSystem(this.message.topic)) this.publisher.countUnmatched();
    if (this.#ahead) return this.#valueWritten?.(this.required!.offset);
    const owned = this.#toDeliver();
    if (this.#place === undefined) this.#deliver(owned, logged);
    else this.#place(() => this.#deliver(owned, logged));
  }

  protected passesOn(failure: StorageFailure): boolean {
    if (this.message.qos > 0 || this.callback.retrying) return false;
    const { copies } = this.accepted;
    if (isAtBound(failure)) {
      return !this.callback.waitsForRoom && copies.some(({ rows }) => rows.length > 0);
    }
    if (failure.kind === "full") return true;
    // Any other failure may be a table's own refusal of this row, which refuses the whole publish.
    return isOutage(failure) &&
      copies.every(({ rows, unstored }) => rows.length === 0 || unstored !== undefined);
  }

  protected refused(passedOn: boolean): void {
    if (passedOn && !this.#ahead) this.answered(false);
    else if (this.#ahead) this.#valueWritten?.(0);
    else this.#place?.(() => {});
  }

  /** A reading that only goes into a table needs no copy. A retained one may find a new subscriber. */
  #toDeliver(): Message | undefined {
    return this.unmatched && !this.message.retain ? undefined : ownedMessage(this.message);
  }

  #deliver(message: Message | undefined, logged: boolean): void {
    if (message === undefined) return;
    const { broadcast, broadcastLog } = this.publisher.destinations;
    if (logged) broadcastLog.recorded(this.logRow!.offset, message, this.recipients, this.bytes);
    // An alert that `max_bytes` keeps out of the log still reaches all who are connected.
    const all = !logged && isAlert(message.topic) ? this.accepted : undefined;
    const { reached } = this.callback;
    const subscribers = unreached(this.accepted.subscribers, reached);
    const live = all === undefined ? unreached(this.#audience.live, reached) : subscribers;
    broadcast.deliver(message, live, this.bytes);
    if (reached) live.forEach(({ link }) => link && reached.add(link));
    if (message.retain) {
      const { offset } = this.required!;
      broadcast.deliver(message, broadcast.order.retained(message.topic, offset, subscribers));
    }
    for (const group of all?.groups ?? this.#liveGroups) {
      if (reached?.has(group)) continue;
      reached?.add(group);
      group.offer(message, false);
    }
    if (all === undefined) this.fromMemory?.forEach((each) => each.offer(message, false));
  }
}

/**
 * Stores and delivers a publish to a channel, in the cases where one storage write may not be
 * enough. More writes are needed if the message:
 * - must be kept for a shared subscription with persistent members,
 * - is copied elsewhere, such as to an AMQP queue, or
 * - completes a QoS 2 exchange.
 *
 * The channel's readers get the record when its own write is done, which is before the answer.
 */
export class ChannelPublication extends GeneralPublication {
  private readonly destination: Destination;
  protected readonly required: ChannelRow;
  protected readonly logRow: LogRow | undefined;
  protected readonly reach: number;
  protected readonly recipients: readonly ShareGroup[];
  #recorded = false;

  constructor(
    publisher: Pipeline,
    accepted: Accepted,
    callback: PublishCallback,
    token: number,
  ) {
    super(publisher, accepted, callback, token);
    const { message, groups } = accepted;
    const channel = this.destination = accepted.channel!;
    this.required = channelRow(channel, message);
    this.reach = deliveryCostIn(channel, message);
    this.recipients = groups.filter((group) => group.keeps(message));
    this.logRow = this.recipients.length === 0
      ? undefined
      : copyRow(publisher.destinations.broadcastLog, message);
  }

  protected override requiredStored(): void {
    this.#recorded = true;
    reportRecord(this.destination, this.required.offset, this.message, this.bytes);
  }

  protected passesOn(failure: StorageFailure): boolean {
    return !this.#recorded &&
      passesUnstored(this.destination, this.message, this.callback, failure);
  }

  protected refused(passedOn: boolean): void {
    if (passedOn) passOn(this.destination, this.message);
  }

  protected answered(logged: boolean): void {
    const { broadcastLog } = this.publisher.destinations;
    const row = this.logRow!;
    if (logged) {
      broadcastLog.recorded(row.offset, ownedMessage(row.message), this.recipients, this.bytes);
    }
    this.fromMemory?.forEach((each) => each.offer(ownedMessage(this.message), true));
    if (this.accepted.groups.length === this.recipients.length) return;
    const owned = ownedMessage(this.message);
    for (const group of this.accepted.groups) {
      if (!this.recipients.includes(group)) group.offer(owned, true);
    }
  }
}

/** It is no method, because the function that it returns must not keep the read buffer alive. */
function reportLoss(
  publisher: Pipeline,
  topic: string,
  clientId: string,
  sender: Pick<PublishCallback, "user" | "address">,
): (failure: StorageFailure) => void {
  let reported = false;
  return (failure) => {
    // A retained value and its rows are one publish.
    if (reported) return;
    reported = true;
    publisher.failed(topic, clientId, { ...sender, answered() {} }, 0, failure, true);
  };
}

function retainRow(retained: LatestStore, message: BorrowedMessage): ChannelRow {
  return { kind: "retain", store: retained, message, offset: 0 };
}

function addPart(parts: ProviderRows[], part: ProviderRows): void {
  const at = parts.findIndex(({ home }) => home === part.home);
  if (at < 0) return void parts.push(part);
  const { home, rows, bytes } = parts[at];
  parts[at] = { home, rows: [...rows, ...part.rows], bytes: bytes + part.bytes };
}
