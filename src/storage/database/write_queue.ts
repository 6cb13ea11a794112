import type { PublishCommit } from "../../config/configuration.ts";
import type { Timers } from "../../platform/timers.ts";
import { type ClosedBy, type Priority, type PublishEntry, StorageFailure } from "../contract.ts";
import { applyCounters, type ChannelState, reportEviction } from "./channel_state.ts";
import { CommitInterval } from "./commit_interval.ts";
import { Fifo } from "../../platform/fifo.ts";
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
} from "./messages.ts";
import { errorOf, Outcomes } from "./outcomes.ts";
import { Packer } from "./packing.ts";
import { PublishGroup } from "./publish_group.ts";
import { type QueuedWrite, SessionTurns } from "./session_turns.ts";
import { withAdjustedTimestamps } from "./restamping.ts";
import { WaitingEntries } from "./waiting_entries.ts";

/**
 * The maximum number of publish entries per transaction if `publish_commit_max_records` is not set.
 */
const ENTRIES_PER_GROUP = 256;
/**
 * The maximum size of the records in one publish transaction. It limits how much is copied to the
 * writer at once.
 */
const BYTES_PER_GROUP = 8 * 1024 * 1024;
/** The maximum number of `relief` writes in one transaction. */
const RELIEFS_PER_GROUP = 64;

/**
 * How a write other than a publish is scheduled. Session writes are scheduled by their priority.
 * `relief` writes (job updates and removals) are batched, and each `maintenance` write runs alone.
 * Both of these alternate with the publishes.
 */
export type WriteClass = Priority | "relief" | "maintenance";

export interface WriteQueueOptions {
  /** The name of the database in error messages. */
  readonly place: string;
  readonly writer: Link<WriteRequest>;
  readonly states: readonly ChannelState[];
  readonly publishCommit: PublishCommit;
  /**
   * A flag in memory shared with the writer. It is nonzero while publishes or other non-session
   * writes wait, so that the writer can end a session transaction early.
   */
  readonly publishWaits?: Int32Array;
  /**
   * Batch sizes for databases with expensive commits: the publish entries and the session writes
   * per transaction.
   */
  readonly groupSizes?: { readonly entries: number; readonly writes?: number };
  /**
   * If true, a second batch of publishes may be sent while the writer commits the first, so the
   * writer never waits for the event loop.
   */
  readonly runsAhead?: boolean;
  readonly timers: Timers;
  /** Called when a transaction has committed, before any caller gets its result. */
  committed(): void;
  /**
   * Delays the results of publishes: it calls `then` once all commits so far may be acknowledged,
   * for example after a flush. If it is undefined, results are reported immediately.
   */
  readonly answerable?: ((then: (failure: StorageFailure | undefined) => void) => void) | undefined;
  looked?(sizes: Sizes): void;
  /** Called once for each transaction that the database failed to commit. */
  failed(failure: Failure): void;
  /** Called when an entry's `settled` callback throws. */
  thrown(error: unknown): void;
}

/**
 * Schedules the writes of a database provider. This class runs on the event loop. The writer
 * executes one request at a time, and the writes that arrive during a commit form the next batch
 * (group commit). Publish turns and session turns alternate, so neither kind can starve the other.
 *
 * ```
 * submit ----> publishes --+
 * write  ----> ungrouped --+--> publish turn --+
 *                                              +--> writer (turns alternate)
 *              sessions -------> session turn -+
 * ```
 */
export class WriteQueue {
  #publishes = new Fifo<PublishEntry>();
  #ungrouped = new Fifo<QueuedWrite & { readonly alone: boolean }>();
  readonly sessions = new SessionTurns();

  /** The number of requests that the writer has not answered yet. */
  #running = 0;
  #lastAsked: WriteRequest["ask"] | undefined;
  #pumpIsDue = false;
  #held = false;
  #lastTurn: "publish" | "session" = "session";
  #publishesRanLast = false;
  /**
   * The number of queued entries that release a QoS 2 publish. They do not wait for the commit
   * interval.
   */
  #releases = 0;
  #resets: ((answer: WorkerReply | undefined) => void)[] = [];
  #packer = new Packer();
  #closed: StorageFailure | undefined;
  /** While this is set, new writes are rejected with this failure. */
  #refusing: StorageFailure | undefined;
  #onceIdle: (() => void) | undefined;

  readonly #interval: CommitInterval | undefined;

  readonly waiting = new WaitingEntries();
  commits = 0;
  entries = 0;
  /**
   * The number of publish transactions by the reason for the commit. `publishRecords` counts the
   * entries that they stored.
   */
  readonly publishCommits: Record<ClosedBy, number> = {
    records: 0,
    interval: 0,
    commit: 0,
    unbatched: 0,
  };
  publishRecords = 0;
  #groupsUnanswered = 0;
  /** Reports the results of publish batches in commit order. */
  readonly #outcomes = new Outcomes(() => {
    if (this.#onceIdle !== undefined) this.#pumpSoon();
  });
  readonly #heard = (entry: PublishEntry) => this.waiting.settled(entry.bytes);

  constructor(private readonly options: WriteQueueOptions) {
    const { publishCommit, timers } = options;
    if (publishCommit.kind !== "interval") return;
    this.#interval = new CommitInterval(publishCommit.intervalMs, timers, () => {
      this.#signal();
      this.#pump();
    });
  }

  /** The maximum number of entries in one publish transaction, or 0 if batching is off. */
  get publishMost(): number {
    const { publishCommit } = this.options;
    if (publishCommit.kind === "each") return 0;
    if (publishCommit.kind === "interval") return publishCommit.maxRecords;
    return this.options.groupSizes?.entries ?? ENTRIES_PER_GROUP;
  }

  hurry(): void {
    if (this.#publishes.length > 0) this.#interval?.end();
  }

  submit(entry: PublishEntry): void {
    const refusal = this.#closed ?? this.#refusing;
    if (refusal !== undefined) return entry.settled(refusal);
    this.#publishes.push(entry);
    if (isRelease(entry)) this.#releases++;
    this.#interval?.add(entry);
    this.waiting.add(entry.bytes);
    this.#signal();
    this.#pumpSoon();
  }

  /**
   * Queues a write and resolves with its result.
   * @param heard called with the result as soon as the writer replies, before the promise resolves.
   *   If it throws, the promise rejects with that error.
   * @throws StorageFailure
   */
  write<T>(
    place: WriteClass,
    write: Write,
    clientId?: string,
    heard?: (value: T) => void,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      const refusal = this.#closed ?? this.#refusing;
      if (refusal !== undefined) return reject(refusal);
      const answered = (outcome: OperationOutcome | undefined) => {
        if (outcome === undefined) reject(this.#closed);
        else if ("value" in outcome) {
          try {
            heard?.(outcome.value as T);
            resolve(outcome.value as T);
          } catch (error) {
            reject(error);
          }
        } else reject(errorOf(outcome.failure));
      };
      const queued = { write, clientId, answered, alone: place === "maintenance" };
      if (place === "relief" || place === "maintenance") this.#ungrouped.push(queued);
      else this.sessions.push(queued, place);
      this.#signal();
      this.#pumpSoon();
    });
  }

  /** Asks the writer to restart the write-ahead log before it runs any other queued write. */
  resetLog(answered: (answer: WorkerReply | undefined) => void): void {
    if (this.#closed !== undefined) return answered(undefined);
    this.#resets.push(answered);
    this.#pumpSoon();
  }

  /** Pauses or resumes writing. While `held` is true, writes are queued and not rejected. */
  hold(held: boolean): void {
    this.#held = held;
    this.#pumpSoon();
  }

  /** Rejects new writes, and resolves when all queued writes have completed. */
  drain(closed: StorageFailure): Promise<void> {
    this.#closed = closed;
    return new Promise((resolve) => {
      this.#onceIdle = resolve;
      this.#pumpSoon();
    });
  }

  /**
   * Rejects all queued and new writes with `failure`, until this is called again with undefined.
   */
  refuse(failure: StorageFailure | undefined): void {
    this.#refusing = failure;
    if (failure === undefined) return;
    this.#dismiss(failure);
    this.#signal();
  }

  /** Closes the queue and rejects all queued writes, because the writer has stopped. */
  fail(failure: StorageFailure): void {
    this.#closed = failure;
    this.#interval?.stop();
    this.#outcomes.finish();
    this.#dismiss(failure);
    for (const answered of this.#resets.splice(0)) answered(undefined);
    this.#onceIdle?.();
  }

  /** Rejects every queued write that has not been sent to the writer. */
  #dismiss(failure: StorageFailure): void {
    const refused: OperationOutcome = { failure: { kind: failure.kind, text: failure.message } };
    for (let entry = this.#publishes.shift(); entry; entry = this.#publishes.shift()) {
      this.waiting.settled(entry.bytes);
      this.#hear(() => entry!.settled(failure));
    }
    this.#releases = 0;
    while (this.#ungrouped.length > 0) this.#ungrouped.shift()!.answered(refused);
    for (let turn = this.sessions.next(); turn; turn = this.sessions.next()) {
      for (const queued of turn.group) queued.answered(refused);
    }
  }

  // -------------------------------------------------------------------------------------- turns

  /**
   * Starts the next write in a microtask, so that everything submitted until then joins the same
   * batch.
   */
  #pumpSoon(): void {
    if (this.#pumpIsDue || this.#running > 0 && !this.#mayRunAhead()) return;
    this.#pumpIsDue = true;
    queueMicrotask(() => {
      this.#pumpIsDue = false;
      this.#pump();
    });
  }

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
      this.options.runsAhead === true &&
      this.options.publishCommit.kind === "collecting" &&
      this.#publishes.length >= this.publishMost &&
      this.#resets.length + this.#ungrouped.length + this.sessions.waiting === 0;
  }

  #idle(): void {
    if (this.#onceIdle === undefined || this.#publishes.length > 0) return;
    if (this.#groupsUnanswered > 0 || !this.#outcomes.empty) return;
    const idle = this.#onceIdle;
    this.#onceIdle = undefined;
    idle();
  }

  #publishTurnWaits(): boolean {
    return this.#publishesAreDue() || this.#ungrouped.length > 0;
  }

  #publishesAreDue(): boolean {
    const waiting = this.#publishes.length;
    if (waiting === 0) return false;
    return this.#interval === undefined || this.#closed !== undefined ||
      this.#releases > 0 || waiting >= this.publishMost || this.#interval.isOver();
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
    if (group[0].alone) return group;
    while (group.length < RELIEFS_PER_GROUP && this.#ungrouped.peek()?.alone === false) {
      group.push(this.#ungrouped.shift()!);
    }
    return group;
  }

  // ----------------------------------------------------------------------------------- requests

  #runPublishes(): void {
    const intervalCommitted = this.#interval?.next();
    const group = new PublishGroup(this.#packer);
    const { kind } = this.options.publishCommit;
    const most = this.publishMost || 1;
    let bytes = 0;
    let full = false;
    for (let entry = this.#publishes.peek(); entry !== undefined; entry = this.#publishes.peek()) {
      full = group.length > 0 && bytes + entry.bytes > BYTES_PER_GROUP;
      if (group.length >= most || full) break;
      this.#publishes.shift();
      bytes += entry.bytes;
      if (isRelease(entry)) this.#releases--;
      group.add(entry);
    }
    const closedBy = kind === "each"
      ? "unbatched"
      : full || group.length >= most
      ? "records"
      : kind === "interval"
      ? "interval"
      : "commit";
    this.#signal();
    if (group.rows === 0) {
      this.#settleGroup(group, undefined, undefined);
      return this.#pumpSoon();
    }
    const pack = group.pack();
    const lone = this.#packer.streak > 2 * pack.rows;
    this.#groupsUnanswered++;
    this.#ask<PublishAnswer>({ ask: "publish", pack, lone }, [pack.buffer], (answer) => {
      group.discharge();
      this.#groupsUnanswered--;
      if (answer === undefined) {
        return this.#settleGroup(group, undefined, this.#closed);
      }
      const { failure, counters, sizes } = answer;
      applyCounters(this.options.states, counters);
      reportEviction(this.options.states, answer);
      if (failure === undefined) {
        this.#committed(sizes, group.length);
        intervalCommitted?.();
        this.publishCommits[closedBy]++;
        this.publishRecords += group.length - group.refused - (answer.failures?.size ?? 0);
      } else this.options.failed(failure);
      const refusal = failure === undefined ? this.#refusing : errorOf(failure);
      const { answerable } = this.options;
      if (refusal !== undefined || answerable === undefined) {
        // Start the next batch first, so that the writer is busy while this batch's callbacks run.
        this.#groupsUnanswered++;
        this.#pump();
        this.#groupsUnanswered--;
        return this.#settleGroup(group, answer, refusal);
      }
      this.#groupsUnanswered++;
      answerable((unsynced) => {
        this.#groupsUnanswered--;
        this.#settleGroup(group, answer, unsynced);
        this.#pumpSoon();
      });
      this.#pump();
    });
  }

  #settleGroup(
    group: PublishGroup,
    answer: PublishAnswer | undefined,
    failure: StorageFailure | undefined,
  ): void {
    this.#outcomes.add(group.decided(answer, failure, this.#heard, this.options.thrown));
  }

  #runWrites(group: QueuedWrite[]): void {
    this.#signal();
    this.#askWrites(group, false, () => {});
  }

  #runSessionTurn(): void {
    const { group, priority } = this.sessions.next(this.options.groupSizes?.writes)!;
    this.#askWrites(group, true, (left) => this.sessions.putBack(left, priority));
  }

  #askWrites(
    group: QueuedWrite[],
    yields: boolean,
    putBack: (left: readonly QueuedWrite[]) => void,
  ): void {
    const writes = group.map((queued) => withAdjustedTimestamps(queued.write));
    this.#ask<WriteAnswer>({ ask: "write", writes, yields }, [], (answer) => {
      if (answer === undefined) {
        for (const queued of group) queued.answered(undefined);
        return;
      }
      const { outcomes, counters, sizes } = answer;
      applyCounters(this.options.states, counters);
      reportEviction(this.options.states, answer);
      if (outcomes.some((outcome) => "value" in outcome)) this.#committed(sizes, 0);
      const failed = outcomes.find((outcome) => "failure" in outcome && !outcome.failure.decided);
      if (failed !== undefined) this.options.failed((failed as { failure: Failure }).failure);
      putBack(group.slice(outcomes.length));
      outcomes.forEach((outcome, i) => group[i].answered(outcome));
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
    });
  }

  #deathOf(cause: Error): StorageFailure {
    const { place } = this.options;
    return new StorageFailure("failed", `storage ${place}: the writer ended: ${cause.message}`);
  }

  #committed(sizes: Sizes | undefined, entries: number): void {
    this.commits++;
    this.entries += entries;
    this.options.committed();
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
