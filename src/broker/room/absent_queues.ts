/** Shortens the stored queues of absent subscribers when they fill the storage. */
import type { Clock } from "../../platform/time/clock.ts";
import type { Offset } from "../../storage/record.ts";
import { cutLargest } from "./cutting.ts";
import type { SpareData } from "./full_storage.ts";
import type { StorageRoom } from "./storage_room.ts";

/** A search visits every queue, and full storage can ask for one with every publish. */
export const PAUSE_MS = { least: 100, forEachQueue: 0.05 };

/** The stored messages that wait for one durable session or shared subscription. */
export interface LogQueue {
  readonly owed: {
    readonly firstOffset: Offset | undefined;
    beginsWithin(other: LogQueue["owed"], bytes: number): boolean;
  };
  /**
   * What it may lose to full storage. That is everything while its subscriber is away, and what lies
   * beyond its limit while that is connected but has stopped reading.
   */
  readonly spareBytes: number;
  /** Drops its oldest message, and reports the loss. */
  yieldOldest(): void;
  /** Returns false if no message has expired. */
  dropExpired(): boolean;
}

export class AbsentQueues implements SpareData {
  readonly share = 1 / 2;
  /** The monotonic time before which a search that has found nothing is not repeated. */
  #pauseUntil = -Infinity;

  constructor(
    private readonly storage: StorageRoom,
    private readonly queues: () => Iterable<LogQueue>,
    private readonly clock: Clock,
  ) {}

  heldBytes(): number {
    return this.storage.queuedBytes;
  }

  free(bytes: number): Promise<void> | undefined {
    const { storage, storage: { log } } = this;
    if (log.dirty) return log.flush();
    const now = this.clock.monotonic();
    if (now < this.#pauseUntil) return undefined;
    const all = [...this.queues()];
    const { absent = [], reading = [] } = Object.groupBy(
      all.filter(({ owed, spareBytes }) => spareBytes > 0 || owed.firstOffset !== undefined),
      ({ spareBytes }) => spareBytes > 0 ? "absent" : "reading",
    );
    const freeable = freeableBeside(reading);
    const stored = log.store.bytes();
    const wanted = bytes * stored / storage.queuedBytes;
    // If readers hold most of the log, a few commands for a sleeping device must not pay for them.
    const holdMost = () => absent.reduce((sum, queue) => sum + freeable(queue), 0) >= stored / 2;
    cutLargest(absent, freeable, () => holdMost() ? wanted - storage.freeing : 0, (queue, most) => {
      while (freeable(queue) > most) queue.yieldOldest();
    });
    if (log.dirty || log.store.bytes() < stored || storage.freeing > 0) return log.flush();
    this.#pauseUntil = now + PAUSE_MS.least + PAUSE_MS.forEachQueue * all.length;
    return undefined;
  }
}

/** Dropping a message frees nothing while a reader still waits for it. */
function freeableBeside(reading: readonly LogQueue[]): (queue: LogQueue) => number {
  const oldest = reading.reduce((least, { owed }) => Math.min(least, owed.firstOffset!), Infinity);
  return ({ owed, spareBytes }) => {
    const mayBeRead = (owed.firstOffset ?? 0) >= oldest;
    return mayBeRead && reading.some((each) => owed.beginsWithin(each.owed, 1)) ? 0 : spareBytes;
  };
}
