/**
 * The order of the writes, the answer and the delivery of a publish that may need more than one
 * write. `../one_row.ts` has the commoner publications.
 */
import { appended } from "../../../platform/collections/appended.ts";
import {
  isAtBound,
  isUnwritable,
  type Provider,
  type PublishRow,
  type StorageFailure,
} from "../../../storage/contract.ts";
import { type BorrowedMessage, type Offset, recordSize } from "../../../storage/record.ts";
import type { MemoryRecipient, Recipient } from "../../broadcast/log.ts";
import { type Bypass, bypassesIn, resendOnceOpen, sendAll } from "../bypass.ts";
import type { Release } from "../copies.ts";
import { NOT_TRIED } from "../joint_write.ts";
import type { ChannelRow, LogRow } from "../one_row.ts";
import {
  type Accepted,
  awaitsNoAnswer,
  type Backpressure,
  isUnpromised,
  type Pipeline,
  type PublishCallback,
  submitTo,
} from "../pipeline.ts";
import type { ValueWrite, ValueWriteResult } from "../value_writes.ts";
import { deferRows, mayWait } from "./deferral.ts";
import { type ProviderRows, requiredRows } from "./provider_rows.ts";

/**
 * The base class for a publish that may need several storage writes:
 *
 * 1. The message in its channel, or as a retained message.
 * 2. Copies for AMQP queues, SQL tables and bridges.
 * 3. A copy for persistent sessions and shared subscriptions.
 *
 * Writes to the same provider share a transaction. If any write fails, the publish is refused, with
 * two exceptions. If `max_bytes` leaves no space for write 3 of a publish that awaits no answer, such as
 * a Will, it goes on without it, and those subscribers lose the message. And a bridge's peer can take
 * the message in place of its default buffer, through a `Bypass`.
 */
export abstract class GeneralPublication implements Backpressure {
  overloaded: Provider | undefined;
  protected readonly message: BorrowedMessage;
  protected readonly bytes: number;
  /** True if a retained message is handed to storage before any later SUBSCRIBE is handled. */
  protected retainsAtOnce = false;
  /** True if the writes may wait for others. */
  protected patient = false;
  /** The offset that `logRow` should get. It is 0 until that row is submitted. */
  protected expectedOffset: Offset = 0;
  /** The recipients that get the message from memory, because `logRow` found no room. */
  protected fromMemory: readonly MemoryRecipient[] | undefined;
  /** The recipients that lose the message for that reason, unless the publish is refused. */
  #losers: Recipient[] | undefined;
  #pending = 0;
  #failure: StorageFailure | undefined;
  #failedIn: Provider | undefined;
  #written: Provider[] = [];
  /** Submits the write that completes a QoS 2 publish, once all other providers have succeeded. */
  #last: (() => void) | undefined;
  #afterLast: (() => void) | undefined;
  #release: Release | undefined;
  /** Set if a write has failed that had nothing but copies with a bypass. */
  #bypassed: { home: Provider; bypasses: Bypass[]; failure: StorageFailure } | undefined;
  #awaitsBypass = false;

  constructor(
    protected readonly publisher: Pipeline,
    protected readonly accepted: Accepted,
    protected readonly callback: PublishCallback,
    private readonly token: number,
  ) {
    this.message = accepted.message;
    this.bytes = recordSize(accepted.message);
    for (const copies of accepted.copies) copies.begun?.();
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

  protected mayWait(): boolean {
    return this.callback.patience?.mayWait(this.message, this.accepted.channel) === true;
  }

  /**
   * Called for rows that are stored, and now wait for their flush.
   * @param _isLast true if all other writes of the publish have succeeded
   */
  protected committed(_rows: readonly PublishRow[], _isLast: boolean): void {}
  protected logHasNoRoom(): void {}
  protected requiredStored(): void {}
  /** Called when only the peers of bridges have yet to take the message. */
  protected awaitsPeers(): void {}
  /** Delivers the message after the acknowledgement. */
  protected abstract answered(): void;
  /** If `passedOn` is true, the message is still sent to the connected subscribers. */
  protected abstract refused(passedOn: boolean): void;
  protected abstract passesOn(failure: StorageFailure): boolean;

  submit(release?: Release): this {
    const { logRow, publisher } = this;
    const logHome = logRow === undefined ? undefined : publisher.homeOf(logRow.store);
    this.#pending = 1;
    this.#release = release;
    let logged = logRow === undefined;
    for (const part of requiredRows(publisher, this.accepted, this.required, this.bytes, release)) {
      const logs = part.home === logHome;
      logged ||= logs;
      if (!logs && this.#defers(part)) continue;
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
      this.#enter(
        provider,
        rows,
        bytes,
        (failure) => {
          if (failure !== undefined) unstored();
          this.#done(undefined);
        },
        undefined,
        { joint: this.callback.joint },
      );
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

  /** Returns true if the publish goes on without these rows. */
  #defers(part: ProviderRows): boolean {
    const { publisher, accepted, callback } = this;
    const retainedMayWait = this.retainsAtOnce && this.logRow === undefined;
    if (!mayWait(publisher, accepted, callback, retainedMayWait)) return false;
    if (!deferRows(publisher, accepted, callback, part)) return false;
    this.#written = appended(this.#written, part.home);
    if (!part.home.accepting) this.overloaded = part.home;
    return true;
  }

  #write(part: ProviderRows, logRow: LogRow | undefined): void {
    const { required, publisher: { values }, message: { topic } } = this;
    const mayGoAlone = logRow !== undefined && awaitsNoAnswer(this.callback);
    const followed = (mayGoAlone || values.follows(topic)) &&
      required !== undefined && part.rows.includes(required);
    const write = followed ? values.begin(topic) : undefined;
    if (logRow !== undefined) {
      if (!mayGoAlone || write?.awaited !== true) return this.#together(part, logRow, write);
      this.#noRoomInLog();
    }
    if (!this.#mayPart(part)) return this.#alone(part, write);
    const { home, rows: [value, ...buffered], bytes } = part;
    this.#alone({ home, rows: [value], bytes: this.bytes }, write);
    this.#alone({ home, rows: buffered, bytes: bytes - this.bytes }, undefined);
  }

  /**
   * Returns true if a retained message is written apart from its copies in default buffers. Full storage
   * can still replace a value, and the copies can then go past it. QoS 0 can even do without them.
   */
  #mayPart({ home, rows }: ProviderRows): boolean {
    const { required, callback: { joint, markIn } } = this;
    if (required?.kind !== "retain" || rows[0] !== required || rows.length === 1) return false;
    // These say that the whole publish is stored, and so does the release of a QoS 2 message.
    if (joint !== undefined || markIn !== undefined || this.#release !== undefined) return false;
    const bypasses = bypassesIn(this.accepted.copies, home);
    return bypasses?.length === rows.length - 1 &&
      (!this.#isAwaited || bypasses.every(({ isOpen }) => isOpen));
  }

  #together(part: ProviderRows, logRow: LogRow, write: ValueWrite | undefined): void {
    const { home, rows, bytes } = part;
    this.#enterLog(home, [...rows, logRow], bytes + this.bytes, (failure) => {
      if (!this.#goesOnWithoutLog(failure)) return this.#settled(part, write, failure);
      // The provider is at `max_bytes`, so retry without the log row.
      this.#noRoomInLog();
      if (write === undefined) this.#retry(part, write, "again");
      else this.publisher.values.noRoom(write, (verdict) => this.#retry(part, write, verdict));
    });
  }

  #goesOnWithoutLog(failure: StorageFailure | undefined): boolean {
    return isAtBound(failure) && awaitsNoAnswer(this.callback);
  }

  /** Called when `max_bytes` leaves no space for `logRow`. */
  #noRoomInLog(): void {
    const { publisher, accepted: { subscribers, groups, copies }, recipients } = this;
    const { broadcastLog } = publisher.destinations;
    this.fromMemory = broadcastLog.noRoom(recipients, this.#losers = []);
    const others = subscribers.length + groups.length - recipients.length + this.fromMemory.length;
    this.logHasNoRoom();
    // An AMQP publisher is itself the first of the copies.
    if (this.required !== undefined || others > 0 || copies.length > 1) return;
    this.callback.reachedNobody?.(publisher.homeOf(broadcastLog.store));
  }

  #retry(part: ProviderRows, write: ValueWrite | undefined, verdict: ValueWriteResult): void {
    if (verdict === "again") this.#alone(part, write);
    else if (verdict === "replaced") {
      const rows = part.rows.filter((row) => row !== this.required);
      if (rows.length > 0) this.#alone({ ...part, rows }, undefined);
    } else return this.#done(verdict, part.home);
    this.#done(undefined);
  }

  #alone(part: ProviderRows, write: ValueWrite | undefined): void {
    const { home, rows, bytes } = part;
    this.#enter(home, rows, bytes, (failure) => {
      if (failure !== undefined && this.#entersBypass(part, failure)) this.#done(undefined);
      else this.#settled(part, write, failure);
    }, () => this.#committed(rows));
  }

  /** Returns true if the message can go on without these rows, once its other writes have succeeded. */
  #entersBypass({ home, rows }: ProviderRows, failure: StorageFailure): boolean {
    const { required, callback: { reached } } = this;
    // The first publish of a failed joint write is being tried alone, and must not be overtaken.
    if (failure === NOT_TRIED || required !== undefined && rows.includes(required)) return false;
    const bypasses = bypassesIn(this.accepted.copies, home)
      ?.filter(({ receiver }) => !reached?.has(receiver));
    if (bypasses === undefined) return false;
    this.#bypassed = { home, bypasses, failure };
    return this.#awaitsBypass = bypasses.every((each) => each.enter(this.#isAwaited));
  }

  get #isAwaited(): boolean {
    return this.message.qos > 0 || !this.callback.silentAtQos0;
  }

  #bypass(): void {
    const { home, bypasses, failure } = this.#bypassed!;
    const release = this.#release;
    const sent = sendAll(bypasses, this.callback);
    this.#pending++;
    if (!this.#isAwaited) return this.#done(undefined);
    this.awaitsPeers();
    void sent.then((isTaken) => {
      if (isTaken && release?.provider === home) {
        release.copiedTo.push(home);
        this.#enter(home, [release.row], 0, (failure) => this.#done(failure, home));
      }
      this.#done(isTaken ? undefined : failure, home);
    });
  }

  #committed(rows: readonly PublishRow[]): void {
    this.committed(rows, this.#pending === 1 && this.#failure === undefined);
  }

  #settled(
    part: ProviderRows,
    write: ValueWrite | undefined,
    failure: StorageFailure | undefined,
  ): void {
    if (write !== undefined) this.publisher.values.settled(write, failure);
    if (failure === undefined) this.#partStored(part);
    this.#done(failure, part.home);
  }

  #partStored({ rows, home }: ProviderRows): void {
    if (this.required !== undefined && rows.includes(this.required)) this.requiredStored();
    this.#written = appended(this.#written, home);
  }

  #logAlone(home: Provider, logRow: LogRow): void {
    this.#enterLog(home, [logRow], this.bytes, (failure) => {
      if (!this.#goesOnWithoutLog(failure)) return this.#done(failure, home);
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
    this.expectedOffset = broadcastLog.beginWrite();
    let isCommitted = false;
    this.#enter(home, rows, bytes, (failure) => {
      if (!isCommitted) broadcastLog.endWrite();
      settled(failure);
    }, () => {
      isCommitted = true;
      broadcastLog.endWrite();
      this.#committed(rows);
    });
  }

  #enter(
    home: Provider,
    rows: readonly PublishRow[],
    bytes: number,
    settled: (failure: StorageFailure | undefined) => void,
    committed?: () => void,
    how: Pick<PublishCallback, "joint" | "markIn"> = this.callback,
  ): void {
    this.#pending++;
    const { reach, patient } = this;
    const unpromised = isUnpromised(this.message, this.callback);
    const entry = { rows, bytes, reach, unpromised, patient, committed, settled };
    this.overloaded = submitTo(home, entry, how) ?? this.overloaded;
  }

  #done(failure: StorageFailure | undefined, home?: Provider): void {
    if (failure !== undefined) this.#failedIn ??= home;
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
    if (this.#awaitsBypass) {
      this.#awaitsBypass = false;
      if (this.#failure === undefined) return this.#bypass();
    }
    const { publisher, message } = this;
    if (this.#failure !== undefined) {
      const { topic, clientId } = message;
      const passedOn = this.passesOn(this.#failure);
      for (const copies of this.accepted.copies) {
        const written = this.#written.includes(copies.provider) &&
          !(copies.bypass && copies.provider === this.#bypassed?.home);
        const needsRows = copies.rows.length > 0 && copies.unstored === undefined;
        if (written && copies.permanent && this.#release !== undefined) {
          this.#release.copiedTo.push(copies.provider);
          copies.accepted();
        } else if (passedOn && (written || !needsRows)) copies.accepted();
        else copies.refused(written);
        // A Will is tried again, and would then be copied twice.
        const mayPass = copies.bypass || !this.callback.promised && isUnwritable(this.#failure);
        if (passedOn && !written && mayPass) copies.passedOn?.();
      }
      if (this.#written.some((home) => this.#staysIn(home))) this.callback.partlyStored?.();
      const { callback, token } = this;
      publisher.failed(topic, clientId, callback, token, this.#failure, this.#failedIn!, passedOn);
      if (this.#bypassed) resendOnceOpen(this.#bypassed.bypasses, this.#bypassed.home, callback);
      this.refused(passedOn);
      return;
    }
    for (const copies of this.accepted.copies) copies.accepted();
    this.#losers?.forEach((each) => each.reportLoss?.());
    if (this.callback.taken !== undefined) this.#reportTaken();
    publisher.stored(this.accepted.channel, this.message, this.callback, this.token);
    this.answered();
  }

  /** A bridge's default buffer takes its copy of a refused publish back. */
  #staysIn(home: Provider): boolean {
    return bypassesIn(this.accepted.copies, home) === undefined ||
      [this.required, this.logRow].some((row) => row && this.publisher.homeOf(row.store) === home);
  }

  #reportTaken(): void {
    const { required, accepted: { channel } } = this;
    if (this.unmatched && required === undefined && this.accepted.copies.length === 0) return;
    this.callback.taken!(this.message, channel === undefined ? 0 : required!.offset);
  }
}
