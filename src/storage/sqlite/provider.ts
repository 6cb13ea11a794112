import {
  DatabaseProvider,
  makeStores,
  type Measured,
  type OpenDatabase,
} from "../database/provider.ts";
import { inodeAt } from "../../platform/files.ts";
import type { PublishCommit } from "../../config/configuration.ts";
import type { Clock } from "../../platform/time/clock.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import type { Timers } from "../../platform/time/timers.ts";
import {
  type ProviderStatistics,
  StorageClosed,
  StorageFailure,
  StorageHeld,
  type StoreSpec,
} from "../contract.ts";
import { ProviderLock } from "../opening/lock.ts";
import { applyCounters, ChannelState } from "../database/stores/channel_state.ts";
import { FileWatch } from "./loop/file_watch.ts";
import { LogFlusher, type SyncedFile } from "./loop/log_flusher.ts";
import { CheckpointScheduler } from "./loop/checkpoint_scheduler.ts";
import type { AddedStores, Failure, WorkerReply } from "../database/requests/messages.ts";
import type { Opened, OpenWriter, WriterRequest } from "./messaging/file_messages.ts";
import { ReadPool } from "../database/requests/read_pool.ts";
import { LOW_SPACE_BYTES } from "../../platform/free_space.ts";
import { roomOfRecords } from "./file/row_room.ts";
import { refuseLoneMount, warnOfHardLink } from "./file/place.ts";
import { DiskRoom } from "./file/disk_room.ts";
import { availableBeside, SpaceWatch } from "./loop/space_watch.ts";
import { Threads } from "./loop/threads.ts";
import type { WorkerLink } from "./loop/worker_link.ts";
import { WriteQueue } from "../database/writes/queue.ts";
import type { IngestStore, IngestTable } from "../contract/ingest.ts";
import { SqliteIngest } from "./loop/ingest_store.ts";
import { isLocked } from "../../platform/locked_files.ts";
import { SALVAGE_ADVICE, StorageDamaged } from "./errors/damage.ts";
import { setLogAside, settleSwap } from "../damage/recovery/swap.ts";
import { refuseUnfinishedDatabase } from "../opening/unfinished.ts";
import type { Recovery } from "../damage/recovery/recovery.ts";
import { ChecksumFailures } from "./loop/failed_checksums.ts";
import { EmptyStartFile } from "../backup/empty_start.ts";
import { lacksDatabase } from "../damage/files/log_file.ts";
import { firstLook } from "../damage/files/first_look.ts";
import { WipeScheduler } from "./wiping/wipe_scheduler.ts";
import type { WipeProgress } from "./wiping/wiper.ts";
import { diskFailure, DiskGone } from "../damage/files/disk.ts";

/**
 * An index usually keeps the new entries of one device together on one page. A transaction writes
 * that page only once, however many messages the device has sent. Large transactions therefore
 * write fewer pages per message.
 */
const ENTRIES_WITH_INDEXES = 2048;

const QUERY_WORKERS = 2;

/**
 * A short burst of reads would be over before another read worker is ready, so that worker would
 * only waste memory.
 */
const WAITS_BEFORE_ANOTHER = 1_000;

export interface SqliteProviderOptions extends FileAccess {
  readonly name: string;
  /** An absolute path. The lock file is in the same folder. */
  readonly filePath: string;
  /** The size limit of the database file in bytes, or undefined for no limit. */
  readonly maxBytes: number | undefined;
  /**
   * The part of the database's size limit that publishes may not use, so that other writes still
   * succeed in a full database. It equals the size of the largest possible message.
   */
  readonly reserveBytes: number;
  readonly acknowledge: "committed" | "synced";
  readonly publishCommit: PublishCommit;
  readonly readConnections: number;
  readonly flushIntervalMs: number;
  /** An existing database keeps the page size that it has. */
  readonly pageSize?: number;
  /** How long writes wait for another program's write lock. */
  readonly lockTimeoutMs?: number;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
  /** A new database records the source revision to show which build created the file. */
  readonly revision: string;
  readonly hasScheduledBackups?: boolean;
  readonly amqp?: boolean;
  readonly ingest?: readonly IngestTable[];
  /**
   * The thread runs the program's entry module, and the name selects its role: writer, reader or
   * checkpointer.
   */
  readonly spawn: (name: string) => Worker;
  /** Carries out `on_damage`. Without it, damage is only logged. */
  readonly recovery?: Recovery;
  /** Tests replace it to simulate a disk that fails or loses writes. */
  readonly openLog?: (path: string) => SyncedFile;
  /** Called when a worker thread dies. Nothing can be stored after that, so the broker stops. */
  readonly onFatal: (failure: StorageFailure) => void;
}

interface OpenSqlite extends OpenDatabase {
  readonly lock: ProviderLock;
  readonly writer: WorkerLink<WriterRequest>;
  readonly flusher: LogFlusher;
  readonly watch: FileWatch;
  readonly spaceWatch: SpaceWatch;
  readonly checkpoints: CheckpointScheduler;
  readonly wipes: WipeScheduler;
  /**
   * The reader threads for queries on ingest tables. They are separate from the other reader
   * threads, so that message delivery never waits for a dashboard's query.
   */
  readonly queryPool: ReadPool;
}

/**
 * Stores the broker's data in one SQLite file. SQLite runs on worker threads: one for writes, some
 * for reads and one for checkpoints. The main thread only queues requests and tracks each channel's
 * offsets and size.
 */
export class SqliteProvider extends DatabaseProvider<OpenSqlite> {
  readonly kind = "sqlite";
  damaged = false;
  beganEmpty = false;
  rolledBack = false;
  readonly #failedChecksums: ChecksumFailures;
  #awaitedLock: ProviderLock | undefined;
  readonly #lockedOut = new Int32Array(new SharedArrayBuffer(4));
  readonly #diskRoom = new DiskRoom();
  #pages = 0;
  #freePages = 0;
  #pageSize = 0;
  #closing: Promise<StorageFailure | undefined> | undefined;
  readonly #threads: Threads;
  /** The name of each message store in the database, indexed by the store's number. */
  #channels: readonly string[] = [];

  readonly hurry?: () => void;

  constructor(private readonly options: SqliteProviderOptions) {
    super(options.name, options.log, options.clock);
    this.#failedChecksums = new ChecksumFailures(options.name, options.log);
    this.#threads = new Threads(
      options,
      () => this.deps?.watch,
      (cause) => this.#died(cause),
      (error) => this.foundDamage(error),
      (message) => this.#failedChecksums.add(message),
    );
    if (options.publishCommit.kind === "interval") this.hurry = () => this.opened().writes.hurry();
  }

  async standBy(stop: AbortSignal): Promise<void> {
    this.#awaitedLock = await ProviderLock.whenFree(
      this.options.filePath + ".lock",
      this.name,
      stop,
    );
  }

  async open(specs: readonly StoreSpec[]): Promise<void> {
    const { filePath } = this.options;
    try {
      await this.#lockAndOpen(specs);
    } catch (error) {
      if (error instanceof DiskGone || error instanceof StorageHeld || isLocked(filePath)) {
        throw error;
      }
      // Any step can be the first to meet a disk that is gone, and each has its own words for that.
      const gone = diskFailure(filePath);
      if (gone === undefined) throw error;
      if (error instanceof StorageDamaged) throw gone;
      throw new StorageFailure("failed", `${errorText(error)}; ${gone.message}`, { cause: error });
    }
  }

  async #lockAndOpen(specs: readonly StoreSpec[]): Promise<void> {
    const { filePath, name, recovery, log } = this.options;
    const lock = this.#awaitedLock ?? ProviderLock.take(filePath + ".lock", name);
    const emptyStart = this.options.hasScheduledBackups
      ? new EmptyStartFile(filePath, log)
      : undefined;
    try {
      if (isLocked(filePath)) {
        const says = "another provider uses this file under another name; give each its own";
        throw new StorageFailure("failed", `storage ${filePath}: ${says}`);
      }
      refuseLoneMount(filePath);
      settleSwap(filePath);
      refuseUnfinishedDatabase(filePath);
      const { ignored, damage, mayOpen, neededLog } = await firstLook(
        filePath,
        name,
        log,
        () => this.#setForeignLogAside(),
      );
      if (damage !== undefined) this.foundDamage(damage.reason);
      if (neededLog === "missing") this.#reportMissingLog();
      const inode = inodeAt(filePath);
      const isMissing = lacksDatabase(filePath);
      const attempt = async () => {
        // A reset has put another file there.
        this.beganEmpty = isMissing && inodeAt(filePath) === inode;
        // After a kill or a failed start, the next start would take the new database for an old one.
        if (this.beganEmpty) emptyStart?.write({});
        if (damage === undefined || inodeAt(filePath) !== inode) {
          const isMarked = neededLog !== undefined && inodeAt(filePath) === inode;
          return await this.#openLocked(specs, lock, ignored === "lost", isMarked);
        }
        if (!mayOpen) throw damage;
        // SQLite opens the database if the bad block lies behind the end of the log.
        await this.#openLocked(specs, lock, true).catch((error) => {
          throw error instanceof StorageDamaged ? damage : error;
        });
      };
      await (recovery === undefined ? attempt() : recovery.open(attempt, ignored));
    } catch (error) {
      if (this.beganEmpty && lacksDatabase(filePath)) emptyStart?.remove();
      lock.abandon();
      throw error;
    }
  }

  #reportMissingLog(): void {
    const { filePath: path, name: provider, recovery, log } = this.options;
    log.warn("the -wal file of a database is missing, so its newest commits are lost", {
      provider,
      path,
    });
    this.rolledBack = true;
    recovery?.reportMissingLog();
  }

  #setForeignLogAside(): void {
    const { filePath: path, name: provider, recovery, log } = this.options;
    const why = inodeAt(path) === undefined
      ? "the database is missing"
      : "the database is a copy that never had one";
    setLogAside(path, (kept) => {
      log.warn("the -wal file of another database is set aside", { provider, path, why, kept });
      recovery?.reportForeignLog(kept, why);
    });
  }

  async #openLocked(
    specs: readonly StoreSpec[],
    lock: ProviderLock,
    dropsIgnoredCommits: boolean,
    isMarked = false,
  ): Promise<void> {
    const { filePath, name } = this.options;
    this.damaged = false;
    try {
      const publishWaits = new SharedArrayBuffer(4);
      const writer = this.#threads.start<WriterRequest>("writer");
      const available = await availableBeside(filePath);
      const opened = await this.#checkAndOpen(writer, {
        ask: "open",
        filePath,
        revision: this.options.revision,
        now: this.options.clock.wall(),
        stores: specs,
        maxBytes: this.options.maxBytes,
        reserveBytes: this.options.reserveBytes,
        pageSize: this.options.pageSize,
        lowSpace: available < LOW_SPACE_BYTES,
        lockTimeoutMs: this.options.lockTimeoutMs,
        publishWaits,
        lockedOut: this.#lockedOut.buffer,
        diskRoom: this.#diskRoom.buffer,
        dropsIgnoredCommits,
        isMarked,
        amqp: this.options.amqp === true,
        ...(this.options.ingest !== undefined && { ingest: this.options.ingest }),
      });
      for (const path of [filePath, `${filePath}-shm`]) lock.protect(path);
      grantAccess(filePath, this.options);
      this.#channels = specs.map((spec) => spec.channel);
      this.deps = this.#assemble(specs, opened, new Int32Array(publishWaits), {
        lock,
        writer,
        available,
      });
      this.rolledBack ||= opened.isCopy;
      this.#sayBound(opened);
      if (opened.restoredPositions > 0) this.foundGarbledPosition();
      this.repairedProgress(opened.repairedProgress);
      warnOfHardLink(filePath, name, this.options.log);
      this.foundUnclaimed(opened.unclaimed);
      this.deps.wipes.start();
    } catch (error) {
      this.#threads.terminate();
      throw error;
    }
  }

  /** A salvage comes before the first write, because a start deletes what it finds no owner of. */
  async #checkAndOpen(writer: WorkerLink<WriterRequest>, request: OpenWriter): Promise<Opened> {
    const answer = await this.#threads.ask(writer, { ...request, checks: true });
    if (typeof answer !== "string") return answer as Opened;
    this.foundDamage(answer);
    if (await this.options.recovery?.salvageOnce()) this.damaged = false;
    return await this.#threads.ask(writer, request) as Opened;
  }

  foundDamage(error: string): void {
    if (this.damaged) return;
    this.damaged = true;
    const { name: provider, filePath: path, log } = this.options;
    const advice = this.options.recovery?.advice ?? SALVAGE_ADVICE;
    log.error("a database is damaged", { provider, path, error, advice });
    this.options.recovery?.foundDamage(error);
  }

  endSharing(): void {
    this.deps?.writes.endSharing();
  }

  async flush(): Promise<void> {
    await this.opened().flusher.all();
  }

  wipeDeleted(): Promise<void> {
    return this.opened().wipes.request();
  }

  get wipeObstacle(): string | undefined {
    return this.deps?.wipes.obstacle;
  }

  async #takeWipeStep(writes: boolean): Promise<WipeProgress> {
    const { writer, reads, queryPool, flusher } = this.opened();
    // What looks unused in a damaged file may be data that a salvage needs.
    if (this.damaged) throw new Error("the database is damaged");
    const paused = writes ? [reads, queryPool] : [];
    for (const pool of paused) pool.pause();
    try {
      return await this.#threads.ask(writer, { ask: "wipe" }) as WipeProgress;
    } finally {
      for (const pool of paused) pool.resume();
      // The checkpoint has ended with a commit that takes its mark back.
      if (writes) flusher.committed(true);
    }
  }

  /** The checkpoint also keeps the writes if the log is lost. A reader of the file can prevent it. */
  protected async secureWrites(): Promise<void> {
    await this.flush();
    await new Promise((resolve) => this.opened().writes.resetLog(resolve));
  }

  protected async loadStores(stores: readonly StoreSpec[]): Promise<AddedStores> {
    const added = await this.#threads.ask(this.opened().writer, { ask: "addStores", stores });
    const names = stores.map(({ channel }) => channel);
    this.#channels = [...this.#channels, ...names];
    this.#threads.addNames(names);
    return added as AddedStores;
  }

  protected async loadTables(wanted: readonly IngestTable[]): Promise<IngestStore> {
    const { writer, writes, queryPool, ingest } = this.opened();
    const byName = [...ingest?.tables ?? [], ...wanted].map((each) => [each.name, each] as const);
    const tables = [...new Map(byName).values()];
    await this.#threads.ask(writer, { ask: "setTables", tables, changed: wanted });
    if (!(ingest instanceof SqliteIngest)) {
      return new SqliteIngest(tables, writes, queryPool, this.options.clock);
    }
    ingest.tables = tables;
    return ingest;
  }

  #assemble(
    specs: readonly StoreSpec[],
    opened: Opened,
    publishWaits: Int32Array,
    { lock, writer, available }: Pick<OpenSqlite, "lock" | "writer"> & {
      /** The free space of the disk, in bytes. */
      readonly available: number;
    },
  ): OpenSqlite {
    const { options } = this;
    const { filePath, timers, log, name: provider } = options;
    const states = specs.map(({ channel, kind }, i) => new ChannelState(i, channel, kind));
    applyCounters(states, opened.counters);
    this.#pageSize = opened.pageSize;
    this.#pages = opened.pages;
    this.#freePages = opened.freePages;
    const reading = {
      place: filePath,
      another: () => this.#threads.another("reader", this.#channels),
      reader: undefined,
      writer,
      notStarted: (error: unknown) =>
        log.warn("cannot start another read worker", { provider, error: errorText(error) }),
    };
    const reads = new ReadPool({
      ...reading,
      most: options.readConnections,
      writerFirst: { timers },
      waitsBeforeAnother: WAITS_BEFORE_ANOTHER,
    });
    const queryPool = new ReadPool({
      ...reading,
      most: QUERY_WORKERS,
      endsIdle: { timers, end: (reader) => this.#threads.endReader(reader) },
    });
    const resetLog = (answered: (answer: WorkerReply | undefined) => void) => {
      reads.pause();
      queryPool.pause();
      writes.resetLog((answer) => {
        reads.resume();
        queryPool.resume();
        answered(answer);
      });
    };
    const watch = new FileWatch({
      provider,
      filePath,
      timers,
      log,
      changed: (failure) => {
        if (failure !== undefined) this.failures++;
        writes.refuse(failure);
      },
    });
    const spaceWatch = new SpaceWatch(
      filePath,
      available,
      timers,
      () => new Promise((resolve) => writer.ask({ ask: "measureDisk" }, [], () => resolve())),
    );
    const flusher = new LogFlusher({
      provider,
      filePath,
      file: watch.guard((options.openLog ?? openLog)(filePath + "-wal")),
      intervalMs: options.flushIntervalMs,
      clock: options.clock,
      timers,
      log,
      recover: (done) => {
        if (watch.check() !== undefined) return done(false);
        resetLog((answer) =>
          done(
            answer !== undefined && "value" in answer &&
              (answer.value as { reset: boolean }).reset,
          )
        );
      },
    });
    const checkpoints = new CheckpointScheduler({
      provider,
      pageSize: opened.pageSize,
      checkpointer: () => this.#threads.checkpointer(),
      endCheckpointer: () => this.#threads.endCheckpointer(),
      timers,
      log,
      markLog: (begun) =>
        new Promise((resolve) =>
          writer.ask({ ask: "markLog", begun }, [], () => {
            // After a power cut, a merged log must not have the mark as its last word.
            if (begun === undefined) flusher.committed(true);
            resolve();
          })
        ),
      holdWrites: (held) => writes.hold(held),
      resetLog,
    });
    const flushes = options.acknowledge === "synced" ? flusher : undefined;
    const writes: WriteQueue = new WriteQueue({
      place: filePath,
      writer,
      states,
      clock: options.clock,
      publishCommit: options.publishCommit,
      ...options.ingest?.some(({ index }) => index.length > 0) &&
        { groupSizes: { entries: ENTRIES_WITH_INDEXES } },
      publishWaits,
      runsAhead: true,
      timers,
      committed: (deferred) => {
        this.failing = false;
        flusher.committed(deferred);
      },
      failed: (failure) => this.#failed(failure),
      flushes: flushes && {
        whenFlushed: (then, promises) => flushes.whenFlushed(then, promises),
        intervalMs: options.flushIntervalMs,
      },
      looked: (sizes) => {
        this.#pages = sizes.pages;
        this.#freePages = sizes.freePages;
        checkpoints.measured(sizes);
      },
      thrown: (error) => this.untold(error),
    });
    const deps = { place: filePath, writes, reads, flushes };
    const { ingest: tables = [] } = options;
    const ingest = tables.length === 0
      ? undefined
      : new SqliteIngest(tables, writes, queryPool, options.clock);
    const kept = makeStores(deps, states, opened, ingest, options);
    const wipes = new WipeScheduler({
      provider,
      filePath,
      clock: options.clock,
      timers,
      log,
      fileBytes: () => this.#pages * this.#pageSize,
      step: (writes) => this.#takeWipeStep(writes),
    });
    return { lock, writer, flusher, watch, spaceWatch, checkpoints, wipes, queryPool, ...kept };
  }

  /**
   * A write that failed only because the database reached its configured size limit is not
   * reported.
   */
  #failed({ kind, text, diskFull }: Failure): void {
    this.refusedWrites++;
    if (kind === "full") {
      for (const watcher of [this.writeWatcher, this.roomKeeper]) {
        watcher?.refusedForRoom(diskFull ? "disk" : "limit");
      }
    }
    if (kind !== "full" || diskFull) this.notWritten(text);
  }

  #sayBound({ ceiling, pageSize, pages }: Opened): void {
    if (ceiling === undefined) return;
    this.options.log.info("storage is bounded", {
      provider: this.name,
      path: this.options.filePath,
      publishes_stop_at: ceiling.publish * pageSize,
      reserve: (ceiling.total - ceiling.publish) * pageSize,
      page_size: pageSize,
      bytes: pages * pageSize,
    });
  }

  #died(cause: Error): void {
    const failure = new StorageFailure(
      "failed",
      `storage ${this.options.filePath}: a worker thread ended: ${cause.message}`,
    );
    if (this.deps === undefined) return;
    this.deps.writes.fail(failure);
    this.options.onFatal(failure);
  }

  get isLockedOut(): boolean {
    return Atomics.load(this.#lockedOut, 0) !== 0;
  }

  override get errors(): number {
    return super.errors + (this.deps?.flusher.failures ?? 0) +
      (this.deps?.queryPool.failures ?? 0);
  }

  override statistics(): ProviderStatistics {
    return { ...super.statistics(), failedChecksums: this.#failedChecksums };
  }

  footprint(bytes: number, records: number): number {
    return roomOfRecords(bytes, records, this.#pageSize);
  }

  get diskRoom(): { free: number; lacking: number } {
    const { spaceWatch, writes } = this.opened();
    return {
      free: spaceWatch.available + this.#freePages * this.#pageSize,
      lacking: this.#diskRoom.lacking(writes.waiting.bytes),
    };
  }

  protected measure(): Measured {
    const { flusher, watch } = this.opened();
    return {
      bytes: this.#pages * this.#pageSize,
      freeBytes: this.#freePages * this.#pageSize,
      unflushedMs: flusher.unflushedMs,
      flushFailing: flusher.failing || watch.missing,
      workers: this.#threads.count,
    };
  }

  /**
   * @throws StorageFailure if the database file was removed or replaced while it was open, which
   * means that the data is lost
   */
  async close(): Promise<void> {
    const gone = await (this.#closing ??= this.#close());
    if (gone !== undefined) throw gone;
  }

  async abandon(): Promise<void> {
    await (this.#closing ??= this.#close());
  }

  /**
   * Finishes pending writes, closes the database, and releases the lock last.
   * @return a failure if the database file is missing or replaced
   */
  async #close(): Promise<StorageFailure | undefined> {
    const open = this.deps;
    if (open === undefined) return undefined;
    const { filePath, log } = this.options;
    const closed = new StorageClosed("failed", `storage ${filePath}: is closed`);
    open.spaceWatch.close();
    await open.restamping.close();
    await open.writes.drain(closed);
    await open.wipes.close();
    open.checkpoints.close();
    await open.reads.drain(closed);
    await open.queryPool.drain(closed);
    open.watch.close();
    try {
      const whole = await this.#threads.close();
      if (!whole) this.#sayNotWhole("another program reads it");
    } catch (error) {
      // The data is committed either way, and the next open replays the write-ahead log.
      this.#sayNotWhole(errorText(error));
    }
    const gone = open.watch.lost();
    open.flusher.close();
    this.#threads.terminate();
    open.lock.release();
    if (gone === undefined) log.debug("storage is closed", { provider: this.name, path: filePath });
    return gone;
  }

  #sayNotWhole(why: string): void {
    this.options.log.warn(
      "the -wal file still holds data after this stop; keep it with the database, also in a copy",
      {
        provider: this.name,
        path: this.options.filePath,
        error: why,
      },
    );
  }
}

function openLog(path: string): SyncedFile {
  return Deno.openSync(path, { read: true, write: true });
}

/** A missing field leaves that attribute of the files unchanged. */
interface FileAccess {
  readonly fileMode?: number;
  readonly fileGroup?: string;
}

/**
 * Applies the mode and group to the database and its `-wal` and `-shm` files, so that another user's
 * program can read them. Call it while the database is open, so that all three exist.
 */
export function grantAccess(
  filePath: string,
  { fileMode, fileGroup }: FileAccess,
  paths = [filePath, `${filePath}-wal`, `${filePath}-shm`],
): void {
  try {
    const group = fileGroup === undefined ? undefined : groupId(fileGroup);
    for (const path of paths) {
      if (group !== undefined && Deno.statSync(path).gid !== group) {
        Deno.chownSync(path, null, group);
      }
      if (fileMode !== undefined) Deno.chmodSync(path, fileMode);
    }
  } catch (error) {
    throw new StorageFailure(
      "failed",
      `storage ${filePath}: file_group and file_mode cannot be set: ${errorText(error)}; ` +
        "the broker's user has to own the file and be a member of the group",
    );
  }
}

function groupId(group: string): number {
  if (/^\d{1,9}$/.test(group)) return Number(group);
  const line = Deno.readTextFileSync("/etc/group").split("\n").find((line) =>
    line.startsWith(`${group}:`)
  );
  if (line === undefined) {
    throw new Error(`/etc/group has no group ${group}; create it, or write its number`);
  }
  return Number(line.split(":")[2]);
}
