import type { PublishCommit } from "../../../config/configuration.ts";
import type { Timers } from "../../../platform/time/timers.ts";
import {
  type ClosedBy,
  isUnavailable,
  type Priority,
  type PublishEntry,
  type StorageFailure,
  StorageUnavailable,
} from "../../contract.ts";
import { applyCounters, type ChannelState, reportCommit } from "../stores/channel_state.ts";
import { CommitInterval } from "./commit_interval.ts";
import { DeferredEntries } from "./deferred_entries.ts";
import { Fifo } from "../../../platform/collections/fifo.ts";
import { FlushWaits, isPromised, type WhenFlushed } from "./flush_waits.ts";
import { buildGroup, type BuiltGroup, type QueuedPublishes } from "./group_building.ts";
import { LockWaits } from "./lock_waits.ts";
import type {
  Failure,
  Link,
  OperationOutcome,
  PublishAnswer,
  Sizes,
  WorkerReply,
  Write,
  WriteAnswer,
  WriteRequest,
} from "../requests/messages.ts";
import { errorOf, Outcomes } from "./outcomes.ts";
import { Packer } from "../requests/packing.ts";
import { type PublishGroup, reportSettled } from "./publish_group.ts";
import { type QueuedWrite, SessionWriteQueue } from "./session_queue.ts";
import { withAdjustedTimestamps } from "./restamping.ts";
import { Notices, type Results } from "./results.ts";
import { SharedCommits } from "./shared_commits.ts";
import { RoomWaits } from "./room_waits.ts";
import { WaitingEntries } from "./waiting_entries.ts";
import type { Clock } from "../../../platform/time/clock.ts";

const ENTRIES_PER_GROUP = 256;
const WRITES_PER_GROUP = 64;
/** Changes of rollups share a transaction while they have at most so many rows together. */
const ROLLUP_ROWS_PER_GROUP = 250;
/**
 * Publishes that accept a commit interval can also wait for so many writes of sessions. If those gave
 * way, a busy broker would store one for each batch of publishes, and a returning fleet would time out.
 */
const SESSION_WRITES_WITH_INTERVAL = 64;
/**
 * When this many writes of sessions wait, they take a turn as large as that of publishes. Each turn
 * waits for the event loop, which is slow in a storm, so small turns would let CONNECTs time out.
 */
const SESSION_WRITES_IN_A_STORM = ENTRIES_PER_GROUP;

/**
 * Says how to schedule a write that is not a publish:
 *
 * - A `Priority` is for a write of session state.
 * - `"job"` is for updating or removing a job in a work queue. Several such writes share a
 *   transaction.
 * - `"rollup"` is for changing a rollup. Small changes share a transaction.
 * - `"maintenance"` is for other work, such as deleting old messages. Each such write has its own
 *   transaction.
 *
 * The last three kinds take turns with the batches of publishes.
 */
export type WriteClass = Priority | "job" | "rollup" | "maintenance";

interface WriteQueueOptions {
  readonly clock: Clock;
  /** The name by which error messages refer to the database. */
  readonly place: string;
  readonly writer: Link<WriteRequest>;
  readonly states: readonly ChannelState[];
  readonly publishCommit: PublishCommit;
  /**
   * A flag in shared memory that is nonzero while publishes, or other writes unrelated to sessions,
   * wait for the database. The writer thread checks the flag during a transaction of session
   * updates. If the flag is set, the thread commits early, so that the waiting writes can run
   * sooner.
   */
  readonly publishWaits?: Int32Array;
  /**
   * Overrides the default number of writes per transaction, for a database whose commits are
   * expensive. `entries` applies to publishes, and `writes` to writes of session state.
   */
  readonly groupSizes?: { readonly entries: number; readonly writes?: number };
  /**
   * If true, a second batch of publishes may be sent to the database while it commits the first
   * batch. The database then never waits for the event loop.
   */
  readonly runsAhead?: boolean;
  /** How long a write waits if another database user has locked an ingest table. */
  readonly lockTimeoutMs?: number;
  readonly timers: Timers;
  /**
   * Called when a transaction has committed, before any caller gets its result.
   * @param deferred true if it held only deferred publishes
   */
  committed(deferred: boolean): void;
  /** With it, promised publishes are acknowledged after their flush, and otherwise at their commit. */
  readonly flushes?: { readonly whenFlushed: WhenFlushed; readonly intervalMs: number } | undefined;
  /** Chooses the moment at which committed publishes are acknowledged, by calling `tell`. */
  delayAnswers?(tell: () => void): void;
  looked?(sizes: Sizes): void;
  /** Called once for each transaction that the database failed to commit. */
  failed(failure: Failure): void;
  thrown(error: unknown): void;
}

/**
 * Queues and batches the writes to one database. This class runs on the event loop. The database's
 * write connection executes one request at a time. The writes that arrive during a commit form the
 * next batch (group commit). Session writes take turns with all other writes, so neither kind can
 * starve the other.
 *
 * ```
 * Queue                    Turn
 * publishes ----------+--> publish turn --+
 * other writes -------+                   +--> write connection
 * session writes --------> session turn --+
 * ```
 */
export class WriteQueue {
  #publishes = new Fifo<PublishEntry>();
  readonly #deferred = new DeferredEntries();
  #ungrouped = new Fifo<QueuedWrite & { readonly place: WriteClass }>();
  readonly sessions = new SessionWriteQueue();

  #running = 0;
  #lastAsked: WriteRequest["ask"] | undefined;
  #pumpIsDue = false;
  #held = false;
  #lastTurn: "publish" | "session" = "session";
  #publishesRanLast = false;
  #deletionsAhead = 0;
  /**
   * The number of queued releases of holds. They are committed without waiting for the commit
   * interval.
   */
  #releases = 0;
  #resets: ((answer: WorkerReply | undefined) => void)[] = [];
  #packer = new Packer();
  #closed: StorageFailure | undefined;
  #refusing: StorageFailure | undefined;
  #lull: PromiseWithResolvers<void> | undefined;
  #onceIdle: (() => void) | undefined;

  readonly #interval: CommitInterval | undefined;
  readonly #sharing: SharedCommits | undefined;
  readonly #flushWaits: FlushWaits | undefined;

  readonly waiting = new WaitingEntries();
  readonly lockWaits: LockWaits;
  readonly #roomWaits = new RoomWaits();
  commits = 0;
  entries = 0;
  /**
   * `publishCommits` counts batches by the reason for the commit, and `publishRecords` their
   * publishes.
   */
  readonly publishCommits: Record<ClosedBy, number> = {
    records: 0,
    interval: 0,
    commit: 0,
    unbatched: 0,
  };
  publishRecords = 0;
  #groupsUnanswered = 0;
  /** The next notes depend on the fate of a batch that has notes, so none may run ahead of it. */
  #lastHadNotes = false;
  readonly #outcomes = new Outcomes(() => {
    if (this.#onceIdle !== undefined) this.#pumpSoon();
  });
  readonly #queued: QueuedPublishes = {
    peek: () => this.#publishes.peek(),
    take: () => this.#takePublish(),
  };

  constructor(private readonly options: WriteQueueOptions) {
    const { publishCommit, timers, flushes } = options;
    this.lockWaits = new LockWaits({
      timers,
      timeoutMs: options.lockTimeoutMs ?? 0,
      resume: (entries) => {
        for (const { bytes } of entries) this.waiting.add(bytes);
        this.#putBack(entries);
      },
      refuse: (entry, failure) => queueMicrotask(() => this.#hear(() => entry.settled(failure))),
      failed: options.failed,
    });
    this.#flushWaits = flushes && new FlushWaits(
      flushes.whenFlushed,
      (results, unflushed) => this.#settle(results, undefined, unflushed),
    );
    if (publishCommit.kind === "interval") {
      this.#interval = new CommitInterval(publishCommit.intervalMs, timers, () => {
        this.#signal();
        this.#pump();
      });
    } else if (publishCommit.kind === "collecting" && flushes !== undefined) {
      this.#sharing = new SharedCommits(flushes.intervalMs, options.clock, timers, () => {
        this.#signal();
        this.#pumpSoon();
      });
    }
  }

  /** The maximum number of publishes in one transaction, or 0 if batching is off. */
  get publishMost(): number {
    const { publishCommit } = this.options;
    if (publishCommit.kind === "each") return 0;
    if (publishCommit.kind === "interval") return publishCommit.maxRecords;
    return this.options.groupSizes?.entries ?? ENTRIES_PER_GROUP;
  }

  hurry(): void {
    if (this.#publishes.length > 0) this.#interval?.end();
    this.endSharing();
  }

  endSharing(): void {
    if (this.#publishes.length > 0) this.#sharing?.end();
  }

  /** `deletion` must not reject. */
  publishAfter(deletion: Promise<void>): void {
    this.#deletionsAhead++;
    void deletion.then(() => {
      this.#deletionsAhead--;
      this.#signal();
      this.#pumpSoon();
    });
  }

  submit(entry: PublishEntry): void {
    const refusal = this.#closed ?? this.#refusing;
    if (refusal !== undefined) return entry.settled(refusal);
    this.waiting.add(entry.bytes);
    if (entry.deferred) {
      if (!this.#deferred.add(entry)) this.#sendDeferred();
      return;
    }
    this.#queueDeferred();
    this.#publishes.push(entry);
    if (isRelease(entry)) this.#releases++;
    this.#interval?.add(entry);
    this.#sharing?.add(entry);
    this.#signal();
    this.#pumpSoon();
  }

  /** Takes back a deferred entry, which then never settles. Returns false if it is too late. */
  withdraw(entry: PublishEntry): boolean {
    const removed = this.#deferred.remove(entry);
    if (removed) this.waiting.settled(entry.bytes);
    return removed;
  }

  /** While room is expected in a queue, a publish that would exceed its `max_bytes` waits. */
  expectRoom(queue: ChannelState, isExpected: boolean): void {
    if (isExpected) return void this.#roomWaits.freeing.add(queue);
    this.#roomWaits.freeing.delete(queue);
    this.#retryRoomWaits();
  }

  #retryRoomWaits(): void {
    this.#putBack(this.#roomWaits.takeAll());
    this.hurry();
  }

  /** Resolves when no write is running or due. */
  lull(): Promise<void> {
    this.#lull ??= Promise.withResolvers();
    this.#pumpSoon();
    return this.#lull.promise;
  }

  commitDeferred(): Promise<void> {
    this.#sendDeferred();
    // An earlier publish may have taken them along, and still wait for the commit interval.
    this.hurry();
    return this.#deferred.settled;
  }

  #sendDeferred(): void {
    if (this.#deferred.isEmpty) return;
    this.#queueDeferred();
    this.hurry();
    this.#signal();
    this.#pumpSoon();
  }

  #queueDeferred(): void {
    if (this.#deferred.isEmpty) return;
    for (const entry of this.#deferred.take()) this.#publishes.push(entry);
  }

  /** A rejection is a StorageFailure. */
  write<T>(place: WriteClass, write: Write, clientId?: string): Promise<T> {
    return new Promise((resolve, reject) => {
      const refusal = this.#closed ?? this.#refusing;
      if (refusal !== undefined) return reject(refusal);
      this.#sendDeferred();
      const retry = () => resolve(this.write(place, write, clientId));
      const answered = (outcome: OperationOutcome | undefined) => {
        if (outcome === undefined) reject(this.#closed);
        else if ("value" in outcome) resolve(outcome.value as T);
        else if (!outcome.failure.locked || !this.lockWaits.repeats(write, retry)) {
          reject(errorOf(outcome.failure));
        }
      };
      const queued = { write, clientId, answered, place };
      if (place === "job" || place === "rollup" || place === "maintenance") {
        this.#ungrouped.push(queued);
      } else this.sessions.push(queued, place);
      this.#signal();
      this.#pumpSoon();
    });
  }

  /** This request runs before all other queued writes. */
  resetLog(answered: (answer: WorkerReply | undefined) => void): void {
    if (this.#closed !== undefined) return answered(undefined);
    this.#resets.push(answered);
    this.#pumpSoon();
  }

  /** While `held` is true, writes are queued and not rejected. */
  hold(held: boolean): void {
    this.#held = held;
    this.#pumpSoon();
  }

  /** Rejects new writes, and resolves when all queued writes have completed. */
  drain(closed: StorageFailure): Promise<void> {
    this.#closed = closed;
    this.#queueDeferred();
    this.lockWaits.stop();
    for (const queue of this.#roomWaits.freeing) this.expectRoom(queue, false);
    return new Promise((resolve) => {
      this.#onceIdle = resolve;
      this.#pumpSoon();
    });
  }

  /** Undefined makes the queue accept writes again. */
  refuse(failure: StorageFailure | undefined): void {
    this.#refusing = failure;
    if (failure === undefined) return;
    this.#dismiss(failure);
    this.#signal();
  }

  /** Called when the database's write connection has stopped. */
  fail(failure: StorageFailure): void {
    this.#closed = failure;
    this.#interval?.stop();
    this.lockWaits.stop();
    this.#outcomes.finish();
    this.#dismiss(failure);
    for (const answered of this.#resets.splice(0)) answered(undefined);
    this.#onceIdle?.();
  }

  #putBack(entries: readonly PublishEntry[]): void {
    if (entries.length === 0) return;
    // Those that wait for room may be newer, and must not get ahead.
    entries = [...entries, ...this.#roomWaits.takeAll()];
    const later = this.#publishes;
    this.#publishes = new Fifo();
    for (const entry of entries) this.#publishes.push(entry);
    while (later.length > 0) this.#publishes.push(later.shift()!);
    this.#releases += entries.filter(isRelease).length;
    this.endSharing();
    if (this.#refusing !== undefined) this.#dismiss(this.#refusing);
    this.#pumpSoon();
  }

  #dismiss(failure: StorageFailure): void {
    const refused: OperationOutcome = {
      failure: {
        kind: failure.kind,
        text: failure.message,
        ...isUnavailable(failure) && { unavailable: true },
      },
    };
    this.#queueDeferred();
    this.#publishes.unshift(this.#roomWaits.takeAll());
    for (let entry = this.#publishes.shift(); entry; entry = this.#publishes.shift()) {
      this.waiting.settled(entry.bytes);
      this.#hear(() => entry!.settled(failure));
    }
    this.#releases = 0;
    this.#sharing?.next(false);
    while (this.#ungrouped.length > 0) this.#ungrouped.shift()!.answered(refused);
    for (let turn = this.sessions.next(); turn; turn = this.sessions.next()) {
      for (const queued of turn.group) queued.answered(refused);
    }
  }

  /** Uses a microtask, so that everything submitted until then joins the same batch. */
  #pumpSoon(): void {
    if (this.#pumpIsDue || this.#running > 0 && !this.#mayRunAhead()) return;
    this.#pumpIsDue = true;
    queueMicrotask(this.#pumpDue);
  }

  readonly #pumpDue = () => {
    this.#pumpIsDue = false;
    this.#pump();
  };

  #pump(): void {
    if (this.#running > 0 && !this.#mayRunAhead()) return;
    if (this.#resets.length > 0) return this.#runReset();
    if (this.#held) return;
    const publish = this.#publishTurnWaits();
    const session = this.sessions.waiting > 0;
    if (publish && (!session || this.#lastTurn === "session")) {
      this.#lastTurn = "publish";
      this.#runPublishTurn();
    } else if (session) {
      this.#lastTurn = "session";
      this.#runSessionTurn();
    } else this.#idle();
  }

  /**
   * Returns true if a second full batch of publishes may be sent while the first commits. That is
   * allowed only if no other kind of write waits.
   */
  #mayRunAhead(): boolean {
    return this.#running === 1 && this.#lastAsked === "publish" &&
      this.options.runsAhead === true && !this.#lastHadNotes &&
      this.options.publishCommit.kind === "collecting" &&
      this.#publishes.length >= this.publishMost &&
      this.#resets.length + this.#ungrouped.length + this.sessions.waiting === 0;
  }

  #idle(): void {
    this.#lull?.resolve();
    this.#lull = undefined;
    if (this.#onceIdle === undefined || this.#publishes.length > 0) return;
    if (this.#groupsUnanswered > 0 || this.#flushWaits?.isEmpty === false) return;
    if (!this.#outcomes.empty) return;
    const idle = this.#onceIdle;
    this.#onceIdle = undefined;
    idle();
  }

  #publishTurnWaits(): boolean {
    return this.#publishesAreDue() || this.#ungrouped.length > 0;
  }

  #publishesAreDue(): boolean {
    const waiting = this.#publishes.length;
    if (waiting === 0 || this.#deletionsAhead > 0) return false;
    if (this.#closed !== undefined || this.#releases > 0 || waiting >= this.publishMost) {
      return true;
    }
    return this.#interval?.isOver() ?? !this.#sharing?.waits;
  }

  #signal(): void {
    const waits = this.#publishTurnWaits() ? 1 : 0;
    if (this.options.publishWaits !== undefined) Atomics.store(this.options.publishWaits, 0, waits);
  }

  #runPublishTurn(): void {
    this.#publishesRanLast = this.#publishesAreDue() &&
      (this.#ungrouped.length === 0 || !this.#publishesRanLast);
    if (this.#publishesRanLast) this.#runPublishes();
    else this.#runWrites(this.#takeUngrouped());
  }

  #takeUngrouped(): QueuedWrite[] {
    const group = [this.#ungrouped.shift()!];
    const [{ place, write }] = group;
    if (place === "maintenance") return group;
    for (let rows = rollupRowsOf(write); group.length < WRITES_PER_GROUP;) {
      const next = this.#ungrouped.peek();
      if (next?.place !== place) break;
      rows += rollupRowsOf(next.write);
      if (rows > ROLLUP_ROWS_PER_GROUP) break;
      group.push(this.#ungrouped.shift()!);
    }
    return group;
  }

  /** Removes the oldest publish. Returns false if a locked table or a full queue keeps it waiting. */
  #takePublish(): boolean {
    const entry = this.#publishes.shift()!;
    if (isRelease(entry)) this.#releases--;
    const isTakenOver = this.lockWaits.takes(entry);
    if (isTakenOver) this.waiting.settled(entry.bytes);
    return !isTakenOver && !this.#roomWaits.takes(entry);
  }

  #runPublishes(): void {
    this.#queueDeferred();
    const intervalCommitted = this.#interval?.next();
    const { kind } = this.options.publishCommit;
    const built = buildGroup(this.#queued, this.#packer, kind, this.publishMost || 1);
    const { group } = built;
    this.#sharing?.next(this.#publishes.length > 0);
    this.#lastHadNotes = group.hasNotes;
    this.#signal();
    if (group.rows === 0) {
      this.#settle(group.results(undefined), undefined);
      return this.#pumpSoon();
    }
    const pack = group.pack();
    // One client has sent this whole batch and more than as much before it, so it seems to be alone.
    const lone = this.#packer.streak > 2 * pack.rows;
    this.#groupsUnanswered++;
    this.#ask<PublishAnswer>({ ask: "publish", pack, lone }, [pack.buffer], (answer) => {
      group.discharge();
      this.#groupsUnanswered--;
      this.#takeAnswer(built, answer, intervalCommitted);
    });
  }

  /** @param answer undefined if the writer has ended */
  #takeAnswer(
    built: BuiltGroup,
    answer: PublishAnswer | undefined,
    intervalCommitted: (() => void) | undefined,
  ): void {
    const { group } = built;
    if (answer === undefined) {
      group.endNotes(undefined);
      return this.#settle(group.results(undefined), this.#closed);
    }
    const { failure, counters, sizes } = answer;
    applyCounters(this.options.states, counters);
    group.endNotes(answer);
    if (answer.lockedTable !== undefined) {
      this.lockWaits.locked(answer.lockedTable, failure!);
      return this.#putBack(group.entries);
    }
    if (failure !== undefined) return this.#failGroup(built, answer, failure);
    this.#committed(sizes, built.publishes, built.isAllDeferred);
    reportCommit(this.options.states, counters);
    intervalCommitted?.();
    this.#countCommit(built, answer);
    this.#acknowledge(built, answer);
  }

  #countCommit({ group, closedBy, publishes }: BuiltGroup, { failures }: PublishAnswer): void {
    this.publishCommits[closedBy]++;
    this.publishRecords += Math.max(0, publishes - group.refused - (failures?.size ?? 0));
  }

  #acknowledge({ group, isAllDeferred }: BuiltGroup, answer: PublishAnswer): void {
    if (this.#refusing !== undefined || isAllDeferred) {
      return this.#pumpAndSettle(group, answer, this.#refusing);
    }
    if (this.#flushWaits === undefined) return this.#acknowledgeCommit(group, answer);
    const results = group.results(answer);
    const { early, committed } = this.#flushWaits.add(results);
    this.#startNextBatch();
    this.#settle({ ...results, entries: early }, undefined);
    this.#notify(committed, (entry) => entry.committed!());
  }

  #acknowledgeCommit(group: PublishGroup, answer: PublishAnswer): void {
    const { delayAnswers } = this.options;
    if (delayAnswers === undefined) return this.#pumpAndSettle(group, answer, undefined);
    this.#groupsUnanswered++;
    delayAnswers(() => {
      this.#groupsUnanswered--;
      this.#settle(group.results(answer), undefined);
      this.#pumpSoon();
    });
    this.#pump();
  }

  #failGroup({ group, isMixed }: BuiltGroup, answer: PublishAnswer, failure: Failure): void {
    this.options.failed(failure);
    // A retry must not come after a later batch that is under way.
    const mayRetry = failure.kind === "full" && isMixed && this.#running === 0;
    if (mayRetry) this.#retryWithoutDeferred(group.entries, errorOf(failure));
    else this.#pumpAndSettle(group, answer, errorOf(failure));
  }

  #pumpAndSettle(
    group: PublishGroup,
    answer: PublishAnswer,
    failure: StorageFailure | undefined,
  ): void {
    this.#startNextBatch();
    this.#settle(group.results(answer), failure);
  }

  /** Keeps the writer busy while the callbacks of the last batch run. */
  #startNextBatch(): void {
    // That batch counts as unanswered meanwhile, or `drain` could end before its callbacks.
    this.#groupsUnanswered++;
    this.#pump();
    this.#groupsUnanswered--;
  }

  /** What was only taken along must not fail a publish that fits, or a deletion that makes room. */
  #retryWithoutDeferred(entries: readonly PublishEntry[], failure: StorageFailure): void {
    this.#putBack(entries.filter(({ deferred }) => !deferred));
    for (const entry of entries.filter(({ deferred }) => deferred)) {
      this.waiting.settled(entry.bytes);
      this.#hear(() => entry.settled(failure));
    }
    this.hurry();
  }

  /**
   * @param failure why the whole transaction has failed
   * @param unflushed why its flush has failed. Entries that promise nothing are stored all the same.
   */
  #settle(
    { entries, failures }: Results,
    failure: StorageFailure | undefined,
    unflushed?: StorageFailure,
  ): void {
    this.#notify(entries, (entry) => {
      this.waiting.settled(entry.bytes);
      reportSettled(entry);
      entry.settled(failures?.get(entry) ?? failure ?? (isPromised(entry) ? unflushed : undefined));
    });
  }

  #notify(entries: readonly PublishEntry[], notify: (entry: PublishEntry) => void): void {
    this.#outcomes.add(new Notices(entries, notify, this.options.thrown));
  }

  #runWrites(group: QueuedWrite[]): void {
    this.#signal();
    this.#askWrites(group, false, () => {});
  }

  #runSessionTurn(): void {
    const isStorm = this.sessions.waiting >= SESSION_WRITES_IN_A_STORM;
    const yields = this.#interval === undefined && !isStorm;
    const usual = yields ? this.options.groupSizes?.writes : SESSION_WRITES_WITH_INTERVAL;
    const { group, priority } = this.sessions.next(isStorm ? SESSION_WRITES_IN_A_STORM : usual)!;
    this.#askWrites(group, yields, (left) => this.sessions.putBack(left, priority));
  }

  #askWrites(
    group: QueuedWrite[],
    yields: boolean,
    putBack: (left: readonly QueuedWrite[]) => void,
  ): void {
    const writes = group.map((queued) => withAdjustedTimestamps(queued.write, this.options.clock));
    this.#ask<WriteAnswer>({ ask: "write", writes, yields }, [], (answer) => {
      if (answer === undefined) {
        for (const queued of group) queued.answered(undefined);
        return;
      }
      const { outcomes, counters, sizes } = answer;
      applyCounters(this.options.states, counters);
      if (outcomes.some((outcome) => "value" in outcome)) this.#committed(sizes, 0);
      reportCommit(this.options.states, counters);
      const failed = outcomes.find((outcome) => "failure" in outcome && !outcome.failure.decided);
      if (failed !== undefined) this.options.failed((failed as { failure: Failure }).failure);
      putBack(group.slice(outcomes.length));
      outcomes.forEach((outcome, i) => group[i].answered(outcome));
      if (this.#roomWaits.isOver) this.#retryRoomWaits();
      this.#pump();
    });
  }

  #runReset(): void {
    const asked = this.#resets.splice(0);
    this.#ask<WorkerReply>({ ask: "resetLog" }, [], (answer) => {
      for (const answered of asked) answered(answer);
      this.#pump();
    });
  }

  #ask<A>(
    request: WriteRequest,
    transfer: Transferable[],
    answered: (answer: A | undefined) => void,
  ): void {
    this.#running++;
    this.#lastAsked = request.ask;
    this.options.writer.ask<A>(request, transfer, (answer, death) => {
      this.#running--;
      if (death !== undefined) this.#closed ??= this.#deathOf(death);
      answered(death === undefined ? answer : undefined);
      // `drain` may be waiting for this request, and no later request would wake it.
      if (death !== undefined && this.#onceIdle !== undefined) this.#pumpSoon();
    });
  }

  #deathOf(cause: Error): StorageFailure {
    const { place } = this.options;
    return new StorageUnavailable("failed", `storage ${place}: the writer ended: ${cause.message}`);
  }

  #committed(sizes: Sizes | undefined, entries: number, deferred = false): void {
    this.commits++;
    this.entries += entries;
    this.options.committed(deferred);
    if (sizes !== undefined) this.options.looked?.(sizes);
  }

  #hear(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.options.thrown(error);
    }
  }
}

function isRelease({ rows }: PublishEntry): boolean {
  return rows[0]?.kind === "release";
}

function rollupRowsOf(write: Write): number {
  return write.op === "changeRollup" ? write.change.rows.length : 0;
}
