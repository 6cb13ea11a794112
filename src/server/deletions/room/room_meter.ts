/**
 * Measures how close a provider is to each bound on its room. Old data yields well before a bound, since
 * a SQLite file never shrinks, and since the loans of sessions and the problem `disk` begin earlier too.
 */
import { dirname } from "node:path";
import type { Broker } from "../../../broker/broker.ts";
import type { BoundedRoom } from "../../../broker/deletions/room_watch.ts";
import {
  type FreeSpace,
  LOW_SPACE_BYTES,
  lowDiskBytes,
  measureDisk,
  UNKNOWN_SPACE,
} from "../../../platform/free_space.ts";
import { memory } from "../../../platform/memory/account.ts";
import {
  BROADCAST_LOG,
  type Provider,
  roomForPublishes,
  usedBytes,
} from "../../../storage/contract.ts";

/** The part of a `max_bytes` that old data leaves free. */
const HEADROOM = 1 / 4;

/** A database goes on growing between two backups. */
const BACKUP_HEADROOM = 1 / 8;

/** SQLite refuses publishes before a disk is quite full, because its log and its reserve need room. */
const DISK_KEPT_BYTES = 1024 ** 2;

/** While the process is short of memory, old data may fill this part of it. */
const MEMORY_SHARE = 1 / 8;

/** Stored with its indexes, a waiting write takes about this much more than its size. */
const ENTRY_BYTES = 256;

export type RoomCause = "max_bytes" | "channel" | "disk" | "backup" | "memory" | "queues" | "table";

/** Room is needed while less than `headroom` is free. */
export interface RoomBound {
  readonly cause: RoomCause;
  readonly free: number;
  readonly headroom: number;
  /** What `free` has lost to waiting writes. One that waits only for its flush counts twice. */
  readonly coming?: number;
  /** The largest write that can come without waiting for a deletion. */
  readonly sudden?: number;
}

export class RoomMeter {
  /** The largest database whose backups fit on their disk. */
  largestBackedUp = Infinity;
  /** The used bytes at which a disk has refused a write. A quota, or a server's disk, tells no sooner. */
  refusedAt: number | undefined;
  #disk = { ...UNKNOWN_SPACE, fileBytes: 0 };
  /** At most so many bytes wait for each channel. A provider counts only the total. */
  readonly #waiting = new Map<string, number>();
  #measuring: Promise<void> | undefined;
  #memoryLimit: number | undefined;

  constructor(private readonly provider: Provider, private readonly broker: Broker) {}

  get #settings() {
    return this.broker.configuration.storage.providers.get(this.provider.name)!;
  }

  /** Measures what a write cannot wait for. It never rejects, but a disk that hangs never answers. */
  measure(): Promise<void> {
    const settings = this.#settings;
    if (settings.type === "memory") {
      const status = memory.status();
      this.#memoryLimit = status?.state === "normal" ? undefined : status?.limit;
    }
    if (settings.type === "postgresql") return Promise.resolve();
    const folder = settings.type === "sqlite" ? dirname(settings.filePath) : settings.snapshotDir;
    if (folder === undefined) return Promise.resolve();
    return this.#measuring ??= this.#measureDisk(folder);
  }

  async #measureDisk(folder: string): Promise<void> {
    const { bytes: fileBytes } = this.provider.statistics();
    const disk: FreeSpace = await measureDisk(folder).catch(() => UNKNOWN_SPACE);
    this.#disk = { ...disk, fileBytes };
    this.#measuring = undefined;
  }

  /** @param nextBytes the size of a write that is about to be submitted */
  *bounds(nextBytes = 0): Iterable<RoomBound> {
    const { provider, broker: { context: { limits } } } = this;
    const statistics = provider.statistics();
    const stored = usedBytes(statistics);
    const coming = statistics.waitingBytes + statistics.waitingEntries * ENTRY_BYTES + nextBytes;
    const size = roomForPublishes(this.#settings.maxBytes, limits);
    if (size < Infinity) {
      // A write to memory cannot wait for a deletion, so the largest message must fit at any time.
      const largest = provider.kind === "memory" ? Math.min(limits.maxMessageSize, size / 2) : 0;
      const headroom = Math.max(HEADROOM * size, largest);
      yield { cause: "max_bytes", free: size - stored - coming, headroom, coming, sudden: largest };
      yield* this.#ofQueues(size / 2 - stored);
    }
    const { available, size: diskSize, fileBytes } = this.#disk;
    if (diskSize > 0 && provider.kind === "memory") {
      yield { cause: "disk", free: available - stored, headroom: HEADROOM * stored };
    } else if (diskSize > 0) {
      // On a large disk that others fill, the old data of a small database would change nothing.
      const wanted = Math.min(2 * lowDiskBytes(diskSize), Math.max(4 * fileBytes, LOW_SPACE_BYTES));
      const free = available - DISK_KEPT_BYTES + fileBytes - stored - coming;
      yield { cause: "disk", free, headroom: wanted, coming };
    }
    if (this.refusedAt !== undefined) {
      yield { cause: "disk", free: this.refusedAt - stored, headroom: HEADROOM * this.refusedAt };
    }
    if (this.largestBackedUp < Infinity) {
      const most = this.largestBackedUp;
      yield { cause: "backup", free: most - stored, headroom: BACKUP_HEADROOM * most };
    }
    if (this.#memoryLimit !== undefined) {
      const most = MEMORY_SHARE * this.#memoryLimit;
      const free = most - (statistics.estimatedMemory ?? stored);
      yield { cause: "memory", free, headroom: HEADROOM * most };
    }
  }

  /** A window grows only into what is free below half of `max_bytes`, and its reader falls behind without. */
  *#ofQueues(free: number): Iterable<RoomBound> {
    const { provider, broker: { configuration, context: { limits, bursts } } } = this;
    if (!bursts.room.windowLacksStorage || configuration.session.storage !== provider.name) return;
    const queued = provider.append(BROADCAST_LOG).bytes();
    if (queued > HEADROOM * limits.sessionQueueBytes) {
      yield { cause: "queues", free, headroom: 2 * queued };
    }
  }

  /** Counts a write to a channel that has a `max_bytes` of its own. */
  sentTo(channel: string, bytes: number): void {
    this.#waiting.set(channel, (this.#waiting.get(channel) ?? 0) + bytes);
  }

  /** @param room the room below the channel's own `max_bytes` */
  *ofChannel(channel: string, room: BoundedRoom | undefined, nextBytes = 0): Iterable<RoomBound> {
    if (room === undefined || room.size === Infinity) return;
    const most = this.provider.statistics().waitingBytes + nextBytes;
    const coming = Math.min(most, this.#waiting.get(channel) ?? 0);
    this.#waiting.set(channel, coming);
    yield { cause: "channel", free: room.free - coming, headroom: HEADROOM * room.size };
  }
}
