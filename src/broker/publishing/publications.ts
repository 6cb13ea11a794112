import {
  DiskFull,
  isAtBound,
  isOutage,
  type LatestStore,
  type Provider,
  type PublishEntry,
  type PublishRow,
  type StorageFailure,
} from "../../storage/contract.ts";
import { type Message, type Offset, ownedMessage, recordSize } from "../../storage/record.ts";
import type { Audience } from "../broadcast/broadcast.ts";
import type { Copies, Release } from "./copies.ts";
import type { BroadcastLog, Debt } from "../broadcast/log.ts";
import type { Pipeline, PublishCallback } from "./pipeline.ts";
import { SENT_AT_ONCE } from "./reach.ts";
import type { Session } from "../session/session.ts";
import type { ShareGroup } from "../share/group.ts";
import type { Destination } from "../destination.ts";
import type { OrderSlot } from "../../platform/in_order.ts";
import type { ValueWrite, ValueWriteResult } from "./value_writes.ts";

type ChannelRow = Extract<PublishRow, { kind: "append" | "set" | "retain" | "enqueue" }>;
type LogRow = Extract<PublishRow, { kind: "append" }>;

/** Returns the storage row that writes `message` to `channel`. */
function channelRow(channel: Destination, message: Message): ChannelRow {
  switch (channel.kind) {
    case "append":
      return { kind: "append", store: channel.store, message, offset: 0 };
    case "latest":
      return { kind: "set", store: channel.store, message, offset: 0 };
    case "queue":
      return { kind: "enqueue", store: channel.store, message, offset: 0 };
  }
}

/**
 * Returns the row that copies a channel record into the broadcast log, where only shared groups
 * read it.
 */
function copyRow(broadcastLog: BroadcastLog, message: Message): LogRow {
  return {
    kind: "append",
    store: broadcastLog.store,
    message: { ...message, groupCopy: true },
    offset: 0,
  };
}

/**
 * Notifies the channel of a stored record. Offset 0 means that a deletion found no value to delete.
 */
function reportRecord(channel: Destination, offset: Offset, message: Message): void {
  if (offset > 0) channel.recorded(offset, message);
  else if (channel.kind === "latest") channel.deletedNothing(message);
}

/** Returns whether the connected readers of a channel get a publish that could not be stored. */
function passesUnstored(
  channel: Destination,
  { qos }: Message,
  { retrying }: PublishCallback,
  failure: StorageFailure,
): boolean {
  return failure instanceof DiskFull && qos === 0 && channel.kind !== "queue" && !retrying;
}

function passOn(channel: Destination, message: Message): void {
  if (channel.kind !== "queue") channel.passOn(ownedMessage(message));
}

function channelReach(channel: Destination, { topic }: Message): number {
  return channel.kind === "queue" ? 0 : channel.reach(topic);
}

/** Stores and delivers a publish that needs only one row, in one channel. */
export class ChannelPublication implements PublishEntry {
  readonly rows: readonly [ChannelRow];
  readonly bytes: number;

  constructor(
    private readonly publisher: Pipeline,
    private readonly channel: Destination,
    message: Message,
    private readonly callback: PublishCallback,
    private readonly token: number,
  ) {
    this.rows = [channelRow(channel, message)];
    this.bytes = recordSize(message);
  }

  /** The cost of delivering this publish. The provider reads it when the write has finished. */
  get reach(): number {
    return channelReach(this.channel, this.rows[0].message);
  }

  submit(): void {
    this.publisher.submit(this.channel.provider, this);
  }

  settled(failure: StorageFailure | undefined): void {
    const [row] = this.rows;
    if (failure !== undefined) {
      const { topic, clientId } = row.message;
      const passedOn = passesUnstored(this.channel, row.message, this.callback, failure);
      this.publisher.failed(topic, clientId, this.callback, this.token, failure, passedOn);
      if (passedOn) passOn(this.channel, row.message);
      return;
    }
    this.publisher.stored(this.channel, row.message, this.callback, this.token);
    reportRecord(this.channel, row.offset, row.message);
  }
}

/** The rows of one publish that go to the same storage provider. */
interface ProviderRows {
  readonly home: Provider;
  readonly rows: readonly PublishRow[];
  readonly bytes: number;
}

/**
 * Stores a publish that may need several rows: its own record or retained value, a row in the
 * broadcast log, and copies. Rows for the same provider share a transaction.
 *
 * If the provider is at `max_bytes`, the log row is left out, and the sessions and groups that
 * needed it lose the message. Any other failure of the log row, including a full disk, refuses the
 * publish.
 */
abstract class LoggedPublication {
  #pending = 0;
  #failure: StorageFailure | undefined;
  /** The providers that have stored their rows of this publish. */
  readonly #written: Provider[] = [];
  /** Submits the QoS 2 release, which waits until all other providers have stored their rows. */
  #last: (() => void) | undefined;
  #afterLast: (() => void) | undefined;
  #release: Release | undefined;

  constructor(
    protected readonly publisher: Pipeline,
    protected readonly message: Message,
    protected readonly callback: PublishCallback,
    private readonly token: number,
  ) {}

  /**
   * The copies for AMQP queues, ingest tables and bridges. The publish is refused if one cannot be
   * stored.
   */
  protected abstract readonly copies: readonly Copies[];
  /** The channel of the topic, or undefined for a broadcast. */
  protected abstract readonly destination: Destination | undefined;
  /**
   * The channel record or retained value, whose failure refuses the publish. It is undefined for a
   * broadcast that is not retained.
   */
  protected abstract readonly required: ChannelRow | undefined;
  /**
   * The row for the broadcast log, or undefined if no durable session or group needs the message.
   */
  protected abstract readonly logRow: LogRow | undefined;
  /** The cost of delivering this publish, in the units of `PublishEntry.reach`. */
  protected abstract readonly reach: number;

  /** Called when the `required` row has been stored. */
  protected abstract requiredStored(): void;
  /**
   * Delivers the message after the publisher has been acknowledged.
   * @param logged true if the row in the broadcast log was stored
   */
  protected abstract answered(logged: boolean): void;
  /** Called when the log row is left out because the provider is at `max_bytes`. */
  protected abstract lost(): void;
  /**
   * Called when the publish is refused. It delivers the message live only if `passedOn` is true.
   */
  protected abstract refused(passedOn: boolean): void;
  /**
   * Returns whether connected subscribers get the message although `failure` prevented storing it.
   */
  protected abstract passesOn(failure: StorageFailure): boolean;

  submit(release?: Release): void {
    const { logRow, publisher } = this;
    const logHome = logRow === undefined ? undefined : publisher.homeOf(logRow.store);
    this.#pending = 1;
    this.#release = release;
    let logged = logRow === undefined;
    for (const part of this.#requiredRows(release)) {
      const logs = part.home === logHome;
      logged ||= logs;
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
    this.#done(undefined);
  }

  /**
   * Returns false if all rows are already submitted. Otherwise returns true, and calls `then` once
   * the last rows are submitted or the publish has failed.
   */
  protected onceSubmitted(then: () => void): boolean {
    if (this.#last === undefined) return false;
    this.#afterLast = then;
    return true;
  }

  /** Returns the rows that must be stored for the publish to succeed, grouped by provider. */
  #requiredRows(release: Release | undefined): readonly ProviderRows[] {
    const { required, copies, publisher } = this;
    const parts: ProviderRows[] = release === undefined
      ? []
      : [{ home: release.provider, rows: [release.row], bytes: 0 }];
    if (required !== undefined) {
      const home = publisher.homeOf(required.store);
      addPart(parts, { home, rows: [required], bytes: recordSize(this.message) });
    }
    for (const { provider: home, rows, bytes } of copies) {
      if (rows.length > 0) addPart(parts, { home, rows, bytes });
    }
    return parts;
  }

  #write(part: ProviderRows, logRow: LogRow | undefined): void {
    const { required, publisher: { values }, message: { topic } } = this;
    const followed = (logRow !== undefined || values.follows(topic)) &&
      required !== undefined && part.rows.includes(required);
    const write = followed ? values.begin(topic) : undefined;
    if (logRow !== undefined) {
      if (write?.awaited !== true) return this.#together(part, logRow, write);
      this.lost();
    }
    this.#alone(part, write);
  }

  #together(part: ProviderRows, logRow: LogRow, write: ValueWrite | undefined): void {
    const { home, rows, bytes } = part;
    this.#enter(home, [...rows, logRow], bytes + recordSize(this.message), (failure) => {
      if (!isAtBound(failure)) return this.#settled(part, write, failure);
      // The provider is at `max_bytes`, so retry without the log row.
      this.lost();
      if (write === undefined) this.#retry(part, write, "again");
      else this.publisher.values.noRoom(write, (verdict) => this.#retry(part, write, verdict));
    });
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
    this.#written.push(home);
  }

  #logAlone(home: Provider, logRow: LogRow): void {
    this.#enter(home, [logRow], recordSize(this.message), (failure) => {
      if (!isAtBound(failure)) return this.#done(failure);
      this.lost();
      this.#done(undefined);
    });
  }

  #enter(
    home: Provider,
    rows: readonly PublishRow[],
    bytes: number,
    settled: (failure: StorageFailure | undefined) => void,
  ): void {
    this.#pending++;
    this.publisher.submit(home, { rows, bytes, reach: this.reach, settled });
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
      for (const copies of this.copies) {
        const written = this.#written.includes(copies.provider);
        if (written && copies.permanent && this.#release !== undefined) {
          this.#release.copiedTo.push(copies.provider);
          copies.accepted();
        } else if (passedOn && (written || copies.rows.length === 0)) copies.accepted();
        else copies.refused(written);
      }
      publisher.failed(topic, clientId, this.callback, this.token, this.#failure, passedOn);
      // Another provider may have stored the log row anyway. Report it with no recipients.
      const { logRow } = this;
      if (logRow !== undefined && logRow.offset > 0) {
        publisher.destinations.broadcastLog.recorded(logRow.offset, logRow.message, []);
      }
      this.refused(passedOn);
      return;
    }
    for (const copies of this.copies) copies.accepted();
    publisher.stored(this.destination, this.message, this.callback, this.token);
    this.answered((this.logRow?.offset ?? 0) > 0);
  }
}

/**
 * Stores and delivers a publish on an ordinary topic. It writes a log record if durable sessions or
 * shared groups need one, writes a retained value if the flag is set, and sends the message to live
 * subscribers.
 */
export class BroadcastPublication extends LoggedPublication {
  protected readonly destination = undefined;
  protected readonly required: ChannelRow | undefined;
  protected readonly logRow: LogRow | undefined;
  protected readonly reach: number;
  readonly #audience: Audience;
  readonly #debts: readonly Debt[];
  readonly #liveGroups: readonly ShareGroup[];
  readonly #unmatched: boolean;
  /**
   * This publish's slot in the delivery order, or undefined if it does not have to wait for another
   * publish.
   */
  #place: OrderSlot | undefined;
  /** True if the message is delivered without waiting for its write. */
  #ahead = false;
  #valueWritten: ((offset: Offset) => void) | undefined;

  constructor(
    publisher: Pipeline,
    message: Message,
    private readonly subscribers: readonly Session[],
    groups: readonly ShareGroup[],
    callback: PublishCallback,
    token: number,
    protected readonly copies: readonly Copies[],
  ) {
    super(publisher, message, callback, token);
    const { broadcast, broadcastLog, retained } = publisher.destinations;
    this.#audience = broadcast.audience(message, subscribers);
    this.#unmatched = subscribers.length === 0 && groups.length === 0;
    const { debts, live } = this.#audience;
    this.reach = debts.length + SENT_AT_ONCE * live.length;
    const keeping = groups.filter((group) => group.keeps(message));
    this.#debts = keeping.length === 0 ? debts : [...debts, ...keeping];
    this.#liveGroups = keeping.length === groups.length
      ? []
      : groups.filter((group) => !keeping.includes(group));
    this.required = message.retain ? retainRow(retained, message) : undefined;
    this.logRow = this.#debts.length === 0
      ? undefined
      : { kind: "append", store: broadcastLog.store, message, offset: 0 };
  }

  override submit(release?: Release): void {
    const stores = release !== undefined || this.logRow !== undefined || this.copies.length > 0;
    const { order } = this.publisher.destinations.broadcast;
    const place = this.#place = order.publish(this.message, stores);
    if (place === undefined) return super.submit(release);
    const submit = () => {
      super.submit(release);
      if (this.message.retain && this.onceSubmitted(() => order.liftBar())) order.bar();
    };
    if (!order.goesAhead(this.message) || this.callback.retrying) return order.handOver(submit);
    this.#ahead = true;
    if (this.message.retain) this.#valueWritten = order.writing();
    const owned = ownedMessage(this.message);
    order.handOver(submit);
    let waits = !this.#unmatched;
    place(() => {
      waits = false;
      this.#deliver(owned, false);
    });
    if (waits) order.hurry();
  }

  protected requiredStored(): void {}

  protected lost(): void {
    this.publisher.destinations.broadcastLog.noRoom(this.#debts);
  }

  protected answered(logged: boolean): void {
    if (this.#unmatched) this.publisher.countUnmatched();
    if (this.#ahead) return this.#valueWritten?.(this.required!.offset);
    if (this.#place === undefined) return this.#deliver(this.message, logged);
    // Copy the payload, because the read buffer may be reused while this waits for an earlier
    // publish.
    const owned = ownedMessage(this.message);
    this.#place(() => this.#deliver(owned, logged));
  }

  protected passesOn(failure: StorageFailure): boolean {
    if (this.message.qos > 0 || this.callback.retrying || !isOutage(failure)) return false;
    // Any other failure may be a table's own refusal of this row, which refuses the whole publish.
    return failure instanceof DiskFull || this.copies.every(({ rows }) => rows.length === 0);
  }

  protected refused(passedOn: boolean): void {
    if (passedOn && !this.#ahead) this.answered(false);
    else if (this.#ahead) this.#valueWritten?.(0);
    else this.#place?.(() => {});
  }

  #deliver(message: Message, logged: boolean): void {
    const { broadcast, broadcastLog } = this.publisher.destinations;
    if (logged) broadcastLog.recorded(this.logRow!.offset, message, this.#debts);
    broadcast.deliver(message, this.#audience.live);
    if (message.retain) {
      const { offset } = this.required!;
      broadcast.deliver(message, broadcast.order.retained(message.topic, offset, this.subscribers));
    }
    if (this.#liveGroups.length === 0) return;
    const owned = ownedMessage(message);
    for (const group of this.#liveGroups) group.offer(owned, false);
  }
}

/**
 * Stores a channel record that also goes to shared groups, has copies, or completes a QoS 2
 * exchange. Groups that queue messages get it through the broadcast log.
 */
export class GroupedPublication extends LoggedPublication {
  protected readonly destination: Destination;
  protected readonly required: ChannelRow;
  protected readonly logRow: LogRow | undefined;
  protected readonly reach: number;
  readonly #keeping: readonly ShareGroup[];
  #recorded = false;

  constructor(
    publisher: Pipeline,
    channel: Destination,
    message: Message,
    private readonly groups: readonly ShareGroup[],
    callback: PublishCallback,
    token: number,
    protected readonly copies: readonly Copies[],
  ) {
    super(publisher, message, callback, token);
    this.destination = channel;
    this.required = channelRow(channel, message);
    this.reach = channelReach(channel, message);
    this.#keeping = groups.filter((group) => group.keeps(message));
    this.logRow = this.#keeping.length === 0
      ? undefined
      : copyRow(publisher.destinations.broadcastLog, message);
  }

  protected requiredStored(): void {
    this.#recorded = true;
    reportRecord(this.destination, this.required.offset, this.message);
  }

  protected passesOn(failure: StorageFailure): boolean {
    return !this.#recorded &&
      passesUnstored(this.destination, this.message, this.callback, failure);
  }

  protected refused(passedOn: boolean): void {
    if (passedOn) passOn(this.destination, this.message);
  }

  protected lost(): void {
    this.publisher.destinations.broadcastLog.noRoom(this.#keeping);
  }

  protected answered(logged: boolean): void {
    const { broadcastLog } = this.publisher.destinations;
    if (logged) broadcastLog.recorded(this.logRow!.offset, this.logRow!.message, this.#keeping);
    if (this.groups.length === this.#keeping.length) return;
    const owned = ownedMessage(this.message);
    for (const group of this.groups) {
      if (!this.#keeping.includes(group)) group.offer(owned, true);
    }
  }
}

function retainRow(retained: LatestStore, message: Message): ChannelRow {
  return { kind: "retain", store: retained, message, offset: 0 };
}

function addPart(parts: ProviderRows[], part: ProviderRows): void {
  const at = parts.findIndex(({ home }) => home === part.home);
  if (at < 0) return void parts.push(part);
  const { home, rows, bytes } = parts[at];
  parts[at] = { home, rows: [...rows, ...part.rows], bytes: bytes + part.bytes };
}
