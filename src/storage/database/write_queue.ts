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
import { withStampsPutRight } from "./restamping.ts";
import { WaitingEntries } from "./waiting_entries.ts";

/** Entries of one transaction where `publish_commit_max_records` says nothing. */
const ENTRIES_PER_GROUP = 256;
/** Bytes of records after which a group is closed: what one group may copy. */
const BYTES_PER_GROUP = 8 * 1024 * 1024;
/** Writes that relieve, of one transaction. */
const RELIEFS_PER_GROUP = 64;

/** Where a write stands that is no publish: sessions by urgency, the rest in publish turns. */
export type WriteClass = Priority | "relief" | "maintenance";

export interface WriteQueueOptions {
  /** How failures name the database. */
  readonly place: string;
  readonly writer: Link<WriteRequest>;
  readonly states: readonly ChannelState[];
  readonly publishCommit: PublishCommit;
  /** Shared with a writer that can give way: not 0 while a publish turn waits. */
  readonly publishWaits?: Int32Array;
  /** Entries of one collecting transaction, and writes of one of sessions, where a commit is dear. */
  readonly groupSizes?: { readonly entries: number; readonly writes?: number };
  /** The writer takes a second publish group while it commits one, and so never waits for the loop. */
  readonly runsAhead?: boolean;
  readonly timers: Timers;
  /** A transaction has committed; runs in the turn of its answer, before anybody hears of it. */
  committed(): void;
  /** Calls back once everything committed so far may be answered; undefined: at once. */
  readonly answerable?: ((then: (failure: StorageFailure | undefined) => void) => void) | undefined;
  looked?(sizes: Sizes): void;
  /** The file did not take a transaction; once for each of them. */
  failed(failure: Failure): void;
  /** A `settled` threw. */
  thrown(error: unknown): void;
}

/**
 * What a provider's writer does next. Everything here runs on the event loop; the writer does one
 * request at a time, whole, and what arrives while it commits is the next group.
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

  /** Requests with the writer. */
  #running = 0;
  #lastAsked: WriteRequest["ask"] | undefined;
  #pumpIsDue = false;
  #held = false;
  #lastTurn: "publish" | "session" = "session";
  #publishesRanLast = false;
  /** Releases among the publishes that wait: they are due whatever the interval says. */
  #releases = 0;
  #resets: ((answer: WorkerReply | undefined) => void)[] = [];
  #packer = new Packer();
  #closed: StorageFailure | undefined;
  /** Why nothing new is taken for the time being. */
  #refusing: StorageFailure | undefined;
  #onceIdle: (() => void) | undefined;

  readonly #interval: CommitInterval | undefined;

  readonly waiting = new WaitingEntries();
  commits = 0;
  entries = 0;
  /** Publish transactions by what closed them, and the entries they stored. */
  readonly publishCommits: Record<ClosedBy, number> = {
    records: 0,
    interval: 0,
    commit: 0,
    unbatched: 0,
  };
  publishRecords = 0;
  #groupsUnanswered = 0;
  /** Publish groups, which are told in the order of their commits. */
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

  /** Most entries of one publish transaction; 0 where each has its own. */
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
   * Queues a write and answers with what it came to. `heard` is told first, in the turn of the writer's
   * answer; what it throws is what the write came to.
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

  /** Asks for the writer's next turn to start the log again from its beginning. */
  resetLog(answered: (answer: WorkerReply | undefined) => void): void {
    if (this.#closed !== undefined) return answered(undefined);
    this.#resets.push(answered);
    this.#pumpSoon();
  }

  /** While `held`, writes wait and none is refused. */
  hold(held: boolean): void {
    this.#held = held;
    this.#pumpSoon();
  }

  /** Refuses new work, and resolves when all that is queued has been answered. */
  drain(closed: StorageFailure): Promise<void> {
    this.#closed = closed;
    return new Promise((resolve) => {
      this.#onceIdle = resolve;
      this.#pumpSoon();
    });
  }

  /** Nothing that is written from now on is kept, until this is called with undefined. */
  refuse(failure: StorageFailure | undefined): void {
    this.#refusing = failure;
    if (failure === undefined) return;
    this.#dismiss(failure);
    this.#signal();
  }

  /** The writer is gone: nothing that waits was kept. */
  fail(failure: StorageFailure): void {
    this.#closed = failure;
    this.#interval?.stop();
    this.#outcomes.finish();
    this.#dismiss(failure);
    for (const answered of this.#resets.splice(0)) answered(undefined);
    this.#onceIdle?.();
  }

  /** Answers all that waits and was not handed to the writer. */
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

  /** All that is submitted in this turn of the loop joins one group. */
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

  /** A full group waits at the writer, unless something else waits for a turn. */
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
        // The writer works on what waited while this group hears its outcome.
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
    const writes = group.map((queued) => withStampsPutRight(queued.write));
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
