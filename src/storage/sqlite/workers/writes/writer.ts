import type { DatabaseSync } from "node:sqlite";
import { alertsShareOf } from "../../../contract.ts";
import { AmqpRows } from "./amqp_rows.ts";
import { AMQP_TABLES } from "../schema/amqp_schema.ts";
import {
  BUSY_TIMEOUT_MS,
  cannotGrowLogIndex,
  cannotWrite,
  failureOf,
  isFull,
  pragma,
  pragmaNumber,
} from "../connection/connection.ts";
import { withTakenOffsetAsDamage } from "../bookkeeping/counters.ts";
import { AlertsShare } from "../space/alerts_share.ts";
import { DiskRoom } from "../../file/disk_room.ts";
import { DiskSpace, withRoomToOpen } from "../space/disk_space.ts";
import { loneValues } from "./lone_values.ts";
import { SqliteTransactions } from "./transactions.ts";
import {
  type Failure,
  FIRST_OF_ENTRY,
  isNoteOfBatch,
  type OperationOutcome,
  type PackedPublishes,
  type PublishAnswer,
  type Read,
  type Sizes,
  type WorkerReply,
  type Write,
  type WriteAnswer,
  type WriteGroup,
} from "../../../database/requests/messages.ts";
import type { Opened, OpenWriter, Say, WriterRequest } from "../../messaging/file_messages.ts";
import { IngestRows } from "../../tables/rows.ts";
import { createIngestTables, incompleteTables } from "../../tables/schema.ts";
import { LogMark } from "../space/log_mark.ts";
import { SizeMeter } from "../space/size_meter.ts";
import {
  addStores,
  dropIgnoredCommits,
  indexRecords,
  type OpenedStore,
  openStore,
} from "../connection/opening.ts";
import { type Pack, Unpacker } from "../../../database/requests/packing.ts";
import { PublishRows } from "./publish_rows.ts";
import { SqliteReads } from "../reads/reads.ts";
import { isDamaged, isFailedRead, mayPass } from "../../errors/result_codes.ts";
import { pauseBeforeSecondRead, repeatingFailedRead, reportDamage } from "../../errors/damage.ts";
import { DamagedRemoval, type Removal } from "./damaged_removals.ts";
import { WriteRefused } from "./refused.ts";
import { DamageAtStart } from "../connection/start_check.ts";
import { openPart } from "../schema/upgrade.ts";
import {
  diskReserveShare,
  mayUseReserve,
  type ReserveShare,
  rowMayUseReserve,
  rowUsesAlertsShare,
  withoutExtras,
} from "../../../database/writes/reserve.ts";
import { summingNotes } from "../../checksums/notes.ts";
import { errorText } from "../../../../platform/log/log.ts";
import { Wiper } from "../../wiping/wiper.ts";
import { Writes } from "./writes.ts";
import {
  countersOf,
  INDEX_GIVEN_UP,
  type StoredChannel,
  StoredChannels,
} from "./stored_channels.ts";

/** A deletion that makes room ends as soon as the size shows that it is enough. */
const RETENTION_OPS = new Set(["trimRecords", "trimIngested", "removeIngested", "removeValues"]);

/** No other thread makes checkpoints while the notes get their checksums. */
const STEPS_A_CHECKPOINT = 64;

/** A transaction of session writes commits after this long, even if no publish is waiting. */
const LONGEST_SESSION_TURN_MS = 5;

/**
 * A transaction of session updates commits early when a publish is waiting, but only after it has
 * run for this long. Without this minimum, steady publishing would force one commit per session
 * update. All those commits would delay publishes even more.
 */
const SHORTEST_SESSION_TURN_MS = 1;

/**
 * How long a restart of the write-ahead log waits for a reader in another program. All writes are
 * blocked during this wait.
 */
const RESET_TIMEOUT_MS = 50;

/**
 * A batch of publishes below this size fits in SQLite's page cache, so nothing is written to disk
 * before COMMIT. SQLite reports the same "full" error for a full disk and for a database at its
 * size limit. If such a small batch gets the error before COMMIT, the disk cannot be the cause.
 */
const CACHED_BYTES = 256 * 1024;

/**
 * A margin for guessing why SQLite reported "full". The error can mean a full disk, or a database
 * at its size limit.
 */
const NEAR_BOUND_BYTES = 16 * 1024 * 1024;

const ATTEMPTS_ON_FULL_DISK = 16;

/**
 * The error that refuses a batch of publishes on a nearly full disk. The remaining space is needed
 * for the next checkpoint.
 */
const STARVED = new Error("the disk has no room for a checkpoint");

interface WriteFault {
  readonly failure: Failure;
  /**
   * True if the transaction may have failed because the disk is out of space. False for all other
   * errors, including reaching `max_page_count`, which SQLite also reports as "full".
   */
  readonly noSpace: boolean;
  /** True if the cause is gone or may be, so that the transaction can be repeated. */
  readonly passed?: boolean;
}

/**
 * Handles the requests of the only thread that writes to a SQLite database. Requests run one at a
 * time, in the order in which the main thread sends them.
 */
export class SqliteWriter {
  /** True if the last request other than a write has waited in vain for another program's lock. */
  #foundLock = false;
  #filePath = "";
  #database!: DatabaseSync;
  #transactions!: SqliteTransactions;
  #channels!: StoredChannels;
  #rows!: PublishRows;
  #writes!: Writes;
  #reads!: SqliteReads;
  #publishWaits!: Int32Array;
  #logMark!: LogMark;
  #disk!: DiskSpace;
  #wiper!: Wiper;
  #alertsShare!: AlertsShare;
  #sizes!: SizeMeter;
  #pageSize = 0;
  /** True from a transaction in which a read has failed until the end of its repetition. */
  #repeatsRead = false;

  /** `now` returns a monotonic time in milliseconds. */
  constructor(
    private readonly now: () => number = () => performance.now(),
    private readonly say: Say = () => {},
  ) {}

  /** @throws if the request is malformed or a transaction cannot be ended, which is fatal */
  handle(request: WriterRequest): PublishAnswer | WriteAnswer | WorkerReply {
    this.#repeatsRead = false;
    switch (request.ask) {
      case "publish":
        return this.#publish(request);
      case "write":
        return this.#write(request);
      case "read":
        return this.#attemptTwice(() => this.#read(request.read));
      case "resetLog":
        return this.#attemptTwice(() => this.#resetLog());
      case "markLog":
        return this.#attempt(() => this.#markLog(request.begun));
      case "wipe":
        return this.#attempt(() => this.#wiper.step());
      case "measureDisk":
        return this.#attempt(() => this.#disk.adjust());
      case "addStores":
        return this.#attemptTwice(() => {
          const transact = <T>(work: () => T) => this.#transactBeyondBound(work);
          const added = addStores(this.#database, this.#channels, request.stores, transact);
          this.#reads = new SqliteReads(
            this.#database,
            this.#channels.all().map(({ name }) => name),
          );
          return added;
        });
      case "setTables":
        return this.#attemptTwice(() => {
          const { tables } = request;
          const changed = [
            ...new Set([...request.changed, ...incompleteTables(this.#database, tables)]),
          ];
          createIngestTables(this.#database, tables, changed, this.say);
          (this.#rows.ingest ??= new IngestRows(this.#database, [])).adopt(tables, changed);
        });
      case "open":
        this.#filePath = request.filePath;
        return this.#attemptTwice(() => this.#open(request));
      case "close":
        return this.#attempt(() => this.#disk.closing(() => this.#close()));
      default:
        throw new Error(`unknown request ${JSON.stringify(request)}`);
    }
  }

  #read(read: Read): unknown {
    if (read.op !== "valueRanges") return this.#reads.read(read);
    return this.#channels.at(read.store).ranges!.narrow(read.range, read.sought);
  }

  #attempt(run: () => unknown): WorkerReply {
    try {
      const value = run();
      this.#foundLock = false;
      return { value };
    } catch (error) {
      const failure = failureOf(error, this.#filePath);
      this.#foundLock = failure.lockTimeout === true;
      return { failure };
    }
  }

  #attemptTwice(run: () => unknown): WorkerReply {
    return this.#attempt(() => repeatingFailedRead(run));
  }

  #open(request: OpenWriter): Opened | string {
    const open = () => openStore(request, this.say);
    let store: OpenedStore;
    try {
      store = request.lowSpace ? withRoomToOpen(request.filePath, open) : open();
    } catch (error) {
      if (error instanceof DamageAtStart) return error.message;
      throw error;
    }
    try {
      return this.#prepare(request, store);
    } catch (error) {
      // The process may exit before this thread ends, which would leave the log beside the file.
      store.database.close();
      throw error;
    }
  }

  #prepare(
    request: OpenWriter,
    { database, channels, opened }: OpenedStore,
  ): Opened {
    this.#database = database;
    this.#channels = channels;
    this.#pageSize = opened.pageSize;
    this.#rows = new PublishRows(database, channels);
    if (request.amqp) {
      const { filePath } = request;
      const open = () => openPart(database, AMQP_TABLES, { filePath, say: this.say });
      if (request.lowSpace) withRoomToOpen(filePath, open);
      else open();
      this.#rows.amqp = new AmqpRows(database);
    }
    if (request.ingest !== undefined && request.ingest.length > 0) {
      createIngestTables(database, request.ingest, request.ingest, this.say);
      this.#rows.ingest = new IngestRows(database, request.ingest);
    }
    // The page limit applies only from here on, because a file at `max_bytes` must still be able to
    // upgrade.
    this.#transactions = new SqliteTransactions(
      database,
      opened.ceiling,
      request.lockTimeoutMs,
      () => this.say("another program holds the write lock; publishes wait for it", {}),
      request.lockedOut && new Int32Array(request.lockedOut),
    );
    this.#sizes = new SizeMeter(database, opened.ceiling !== undefined);
    this.#alertsShare = new AlertsShare(
      database,
      opened.ceiling?.publish ?? Infinity,
      Math.floor(alertsShareOf(request.reserveBytes) / opened.pageSize),
    );
    indexRecords(database, channels, this.say);
    const room = new DiskRoom(request.diskRoom);
    this.#logMark = new LogMark(database);
    this.#disk = new DiskSpace(
      database,
      this.#transactions,
      request.filePath,
      this.say,
      room,
      request.reserveBytes,
      this.#logMark,
    );
    this.#disk.start(request.lowSpace === true);
    this.#wiper = new Wiper(database, request.filePath, this.#disk);
    this.#writes = new Writes(database, channels, this.#rows);
    this.#reads = new SqliteReads(database, request.stores.map((store) => store.channel));
    if (request.dropsIgnoredCommits) dropIgnoredCommits(database, request.filePath);
    this.#publishWaits = new Int32Array(request.publishWaits);
    this.#sumNotes();
    this.#logMark.start(request.isMarked === true);
    return opened;
  }

  #sumNotes(): void {
    let steps = 0;
    try {
      for (const { run, usesReserve } of summingNotes(this.#database)) {
        this.#transact(run, usesReserve, new Set());
        if (++steps % STEPS_A_CHECKPOINT > 0) continue;
        this.#disk.withReserve(() => this.#logMark.checkpoint("PASSIVE"));
      }
    } catch (error) {
      if (!isFull(error) && !isDamaged(error)) throw error;
      reportDamage(error);
      this.say("some notes have no checksum yet; the next start tries again", {
        error: errorText(error),
      });
    }
  }

  /** @param only the rows to write, if the others have found no room */
  #publish(
    { pack }: Pick<PackedPublishes, "pack">,
    only?: ReadonlySet<number>,
    touched = new Set<StoredChannel>(),
  ): PublishAnswer {
    const rows = new Unpacker(pack);
    const bytes = pack.buffer.byteLength + pack.text.length;
    for (let attempts = 0;;) {
      const offsets = new Float64Array(rows.rows);
      rows.rewind();
      try {
        if (this.#disk.starved) throw STARVED;
        this.#channels.settleRanges();
        this.#transactions.begin();
        const mostPages = this.#alertsShare.beforePublishes();
        for (let i = 0; rows.next(); i++) {
          if (only?.has(i) === false) continue;
          offsets[i] = this.#rows.write(rows, rows.kind & ~FIRST_OF_ENTRY);
        }
        this.#rows.flush();
        this.#alertsShare.afterPublishes(mostPages);
        this.#commit(touched, bytes);
        return { offsets, counters: countersOf(touched), sizes: this.#sizes.ifDue(bytes) };
      } catch (error) {
        const fault = this.#fail(error, bytes);
        const { failure } = fault;
        if (this.#recovers(fault, "none", attempts++)) continue;
        if (only !== undefined || cannotWrite(error) && !isFull(error)) {
          return { failure, counters: countersOf(touched) };
        }
        const lone = failure.kind === "full" && !failure.diskFull && loneValues(rows);
        if (!lone) return this.#publishApart(pack, failure, touched);
        const answer = this.#publish({ pack }, lone.values, touched);
        if (answer.failure !== undefined) return answer;
        return { ...answer, failures: new Map(lone.others.map((row) => [row, failure])) };
      }
    }
  }

  /**
   * Retries a failed batch of publishes by halving it repeatedly, so that one bad publish does not
   * fail the others. If the database is full, halving does not help. In that case, only the
   * publishes that may use reserved space are retried, one by one.
   */
  #publishApart(pack: Pack, failure: Failure, touched: Set<StoredChannel>): PublishAnswer {
    const rows = new Unpacker(pack);
    const entries: number[] = [];
    const notes: number[] = [];
    const full = failure.kind === "full";
    const inReserve = new Map<number, "all" | "alerts' share">();
    for (let i = 0; rows.next(); i++) {
      if ((rows.kind & FIRST_OF_ENTRY) === 0) continue;
      (isNoteOfBatch(rows) ? notes : entries).push(i);
      if (rowMayUseReserve(rows)) inReserve.set(i, "all");
      else if (full && !failure.diskFull && rowUsesAlertsShare(rows)) {
        inReserve.set(i, "alerts' share");
      }
    }
    const hasParts = entries.length > (notes.length > 0 ? 0 : 1);
    if (full ? inReserve.size === 0 : !hasParts) {
      return { failure, counters: countersOf(touched) };
    }
    entries.push(notes[0] ?? rows.rows);
    const offsets = new Float64Array(rows.rows);
    const failures = new Map(notes.map((row) => [row, failure]));
    const publish = (from: number, to: number, attempts = 0): void => {
      const first = entries[from];
      const end = entries[to];
      const isOfAlerts = inReserve.get(first) === "alerts' share";
      try {
        this.#transactions.begin();
        if (isOfAlerts) {
          this.#alertsShare.beforeAlerts();
          this.#transactions.usePartOfReserve(this.#alertsShare.pages);
        } else this.#transactions.useReserve(full);
        rows.rewind();
        for (let i = 0; i < end; i++) {
          rows.next();
          if (i >= first) offsets[i] = this.#rows.write(rows, rows.kind & ~FIRST_OF_ENTRY);
        }
        this.#rows.flush();
        this.#commit(touched, pack.buffer.byteLength);
      } catch (error) {
        const fault = this.#fail(error, pack.buffer.byteLength);
        offsets.fill(0, first, end);
        if (this.#recovers(fault, full && !isOfAlerts ? "all" : "none", attempts)) {
          return publish(from, to, attempts + 1);
        }
        if (to - from === 1) return void failures.set(first, fault.failure);
        const half = from + to >> 1;
        publish(from, half);
        publish(half, to);
      }
    };
    if (full) {
      for (let at = 0; at < entries.length - 1; at++) {
        if (inReserve.has(entries[at])) publish(at, at + 1);
        else failures.set(entries[at], failure);
      }
    } else if (notes.length > 0) publish(0, entries.length - 1);
    else {
      const half = entries.length >> 1;
      publish(0, half);
      publish(half, entries.length - 1);
    }
    return { offsets, failures, counters: countersOf(touched) };
  }

  #commit(touched: Set<StoredChannel>, bytes = 0): void {
    this.#channels.write(this.#repeatsRead);
    this.#transactions.commit();
    this.#repeatsRead = false;
    this.#channels.keep(touched);
    this.#logMark.committed();
    this.#disk.committed(bytes);
  }

  /**
   * Rolls back a failed transaction and returns the cause of the failure.
   *
   * SQLite reports a full disk and a database at its size limit with the same error. In doubt, this
   * method reports a full disk.
   * @param bytes the size of the batch of publishes, or Infinity for other writes
   */
  #fail(error: unknown, bytes = Infinity): WriteFault {
    const { committing, boundInForce } = this.#transactions;
    this.#rollback();
    if (this.#repeatsRead) reportDamage(error, true);
    this.#repeatsRead = !this.#repeatsRead && mayPass(error);
    if (this.#repeatsRead) pauseBeforeSecondRead();
    if (!isFull(error) && error !== STARVED) {
      const passed = error === INDEX_GIVEN_UP || this.#repeatsRead;
      const failure = failureOf(withTakenOffsetAsDamage(error), this.#filePath);
      return { failure, noSpace: false, passed };
    }
    const noSpace = committing || cannotGrowLogIndex(error) ||
      bytes >= CACHED_BYTES && this.#disk.exhausted;
    if (!noSpace && error !== STARVED && this.#couldReach(boundInForce, bytes)) {
      return { failure: failureOf(error, this.#filePath), noSpace };
    }
    const text = `storage ${this.#filePath}: no room left on the disk`;
    return { failure: { kind: "full", text, diskFull: true }, noSpace };
  }

  /**
   * Returns true if a transaction of `bytes` bytes may have hit the database's page limit, `bound`.
   * If this returns false, a "full" error had another cause, such as no space for temporary files.
   */
  #couldReach(bound: number | undefined, bytes: number): boolean {
    if (bound === undefined) return false;
    const pages = repeatingFailedRead(() => pragmaNumber(this.#database, "page_count"));
    const left = (bound - pages) * this.#pageSize;
    return left <= NEAR_BOUND_BYTES + (bytes < Infinity ? 4 * bytes : 0);
  }

  /** Tries to free space after a full-disk error, and returns whether to retry the transaction. */
  #recovers(fault: WriteFault, share: ReserveShare, attempts: number): boolean {
    if (fault.passed) return true;
    if (fault.failure.diskFull !== true) return false;
    if (attempts < ATTEMPTS_ON_FULL_DISK && this.#disk.recover(fault.noSpace, share)) return true;
    this.#disk.refused();
    return false;
  }

  #rollback(): void {
    this.#rows.drop();
    this.#channels.revert();
    repeatingFailedRead(() => this.#transactions.rollback());
  }

  #write({ writes, yields }: WriteGroup): WriteAnswer {
    const touched = new Set<StoredChannel>();
    const outcomes = this.#together(writes, yields, touched);
    if (writes.some(({ op }) => RETENTION_OPS.has(op))) this.#sizes.makeDue();
    // Their size is not known here, and a large Will can fill many pages.
    const mayBeLarge = writes.some(({ op }) => op === "beginSession" || op === "saveSession");
    const sizes = this.#sizes.ifDue(mayBeLarge ? Infinity : 0);
    return { outcomes, counters: countersOf(touched), sizes };
  }

  /**
   * Runs several writes in one transaction, and returns their outcomes. If the transaction fails,
   * the writes are retried in halves until the failing write is found.
   * @param yields true to commit early if the transaction runs too long. Outcomes are then returned
   *   only for the writes that ran.
   */
  #together(
    writes: readonly Write[],
    yields: boolean,
    touched: Set<StoredChannel>,
    attempts = 0,
  ): OperationOutcome[] {
    const all = ({ failure }: WriteFault) => writes.map(() => ({ failure }));
    try {
      this.#transactions.begin();
    } catch (error) {
      // No single write is at fault: another program holds the lock, or the file cannot be written.
      const fault = this.#fail(error);
      return fault.passed ? this.#together(writes, yields, touched, attempts) : all(fault);
    }
    const outcomes: OperationOutcome[] = [];
    const began = yields ? this.now() : 0;
    try {
      for (const write of writes) {
        if (outcomes.length > 0 && yields && this.#givesWay(began)) break;
        outcomes.push(this.#decide(write));
      }
      this.#commit(touched);
      return outcomes;
    } catch (error) {
      const fault = this.#fail(error);
      // Halves need less space, so the reserve is used only for a write that fails alone.
      const share = writes.length === 1 ? diskReserveShare(writes[0]) : "none";
      if (this.#recovers(fault, share, attempts)) {
        return this.#together(writes, false, touched, attempts + 1);
      }
      const bare = (isFull(error) || isDamaged(error) || isFailedRead(error)) &&
        withoutExtras(writes);
      if (bare) return this.#together(bare, false, touched);
      if (writes.length === 1) {
        const [write] = writes;
        const removes = write.op === "trimRecords" || write.op === "removeRecords";
        if (!removes || !isDamaged(error) || isFailedRead(error)) return all(fault);
        return [this.#attempt(() => this.#removeBesideDamage(write, touched))];
      }
      const half = writes.length >> 1;
      return [writes.slice(0, half), writes.slice(half)]
        .flatMap((some) => this.#together(some, false, touched));
    }
  }

  /** Commits `work`, or rolls it back and throws. */
  #transact<T>(work: () => T, usesReserve: boolean, touched: Set<StoredChannel>): T {
    for (let attempts = 0;; attempts++) {
      try {
        this.#transactions.begin();
        this.#transactions.useReserve(usesReserve);
        const result = work();
        this.#commit(touched);
        return result;
      } catch (error) {
        if (!this.#recovers(this.#fail(error), usesReserve ? "all" : "none", attempts)) throw error;
      }
    }
  }

  /** A start cannot do without the broker's own stores, and a file that is full may lack some. */
  #transactBeyondBound<T>(work: () => T): T {
    const unbounded = () => {
      this.#transactions.ignoreBound();
      return work();
    };
    return this.#transact(unbounded, true, new Set());
  }

  #removeBesideDamage(write: Removal, touched: Set<StoredChannel>): unknown {
    const transact = <T>(work: () => T) => this.#transact(work, true, touched);
    const channel = this.#channels.at(write.store);
    return new DamagedRemoval(this.#database, this.#writes, channel, transact).run(write);
  }

  /** A write that does not pass validation returns a failure, and has changed nothing. */
  #decide(write: Write): OperationOutcome {
    if (write.op === "probe" && this.#disk.starved) throw STARVED;
    this.#transactions.useReserve(mayUseReserve(write), diskReserveShare(write));
    try {
      return { value: this.#writes.run(write) };
    } catch (error) {
      if (!(error instanceof WriteRefused)) throw error;
      const text = `storage ${this.#filePath}: ${error.message}`;
      return { failure: { kind: error.kind, text, decided: true } };
    }
  }

  #givesWay(began: number): boolean {
    const ran = this.now() - began;
    return ran >= LONGEST_SESSION_TURN_MS ||
      ran >= SHORTEST_SESSION_TURN_MS && Atomics.load(this.#publishWaits, 0) !== 0;
  }

  /**
   * Checkpoints the rest of the write-ahead log, so that the next commit writes at the beginning of
   * the log.
   */
  #resetLog(): Sizes & { readonly reset: boolean } {
    return this.#impatiently(() => {
      const { busy } = this.#disk.withReserve(() => this.#logMark.checkpoint("RESTART"));
      return { ...this.#sizes.now(), reset: busy === 0 };
    });
  }

  #markLog(begun: SharedArrayBuffer | undefined): void {
    this.#impatiently(() => begun ? this.#logMark.setUntil(begun) : this.#logMark.clear());
  }

  #impatiently<T>(work: () => T): T {
    pragma(this.#database, `busy_timeout=${RESET_TIMEOUT_MS}`);
    try {
      return work();
    } finally {
      pragma(this.#database, `busy_timeout=${BUSY_TIMEOUT_MS}`);
    }
  }

  /** Returns true if the write-ahead log was fully copied into the database. */
  #close(): boolean {
    try {
      // A stop that waited twice for the same lock would outlast the patience of `docker stop`.
      if (this.#foundLock) pragma(this.#database, `busy_timeout=${RESET_TIMEOUT_MS}`);
      this.#logMark.clear();
      const merge = () => pragma(this.#database, "wal_checkpoint(TRUNCATE)");
      return this.#disk.withReserve(merge).busy === 0;
    } finally {
      this.#database.close();
      this.#wiper.close();
    }
  }
}
