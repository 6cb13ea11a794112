import { dirname } from "node:path";
import type { ProviderConfiguration } from "../../config/configuration.ts";
import { measureDisk } from "../../platform/free_space.ts";
import { memory } from "../../platform/memory/account.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { type Provider, roomForPublishes, type WriteWatcher } from "../../storage/contract.ts";
import type { Context } from "../context.ts";

/** Other programs fill a disk too, and not every write is a publish. */
const LOOK_EVERY_MS = 1_000;

/** This much of a limit is left for the writes that arrive until a deletion has freed space. */
const MARGIN = { share: 1 / 20, mostBytes: 64 * 1024 ** 2 };

/** SQLite refuses publishes before a disk is quite full, because its log needs room. */
const DISK_KEPT_BYTES = 1024 ** 2;

/** A small publish takes many times its size, in pages, indexes and the log. */
const MOST_GROWTH = 32;

export interface BoundedRoom {
  readonly size: number;
  readonly free: number;
}

/** Tells when a provider, or a channel in it, is about to refuse a write for lack of room. */
export class RoomWatch implements WriteWatcher {
  #disk: BoundedRoom | undefined;
  #measuring: Promise<void> | undefined;
  #hasRefused = false;
  #largestWrite = 0;
  #bytesUntilLook = 0;
  #timer: Timer | undefined;

  /** @param look is called whenever `isShort` may have another answer */
  constructor(
    private readonly provider: Provider,
    private readonly settings: ProviderConfiguration,
    private readonly context: Context,
    private readonly look: () => void,
  ) {
    provider.writeWatcher = this;
    this.#lookLater();
  }

  stop(): void {
    this.provider.writeWatcher = undefined;
    this.#timer?.cancel();
  }

  submitted(bytes: number): void {
    this.#largestWrite = Math.max(this.#largestWrite, bytes);
    if ((this.#bytesUntilLook -= bytes) <= 0) void this.lookSoon();
  }

  refusedForRoom(): void {
    this.#hasRefused = true;
    void this.lookSoon();
  }

  /** Looks once the running write is handed over, and again when the disk has answered. */
  async lookSoon(): Promise<void> {
    this.#bytesUntilLook = Infinity;
    queueMicrotask(this.look);
    if (this.settings.type !== "sqlite") return;
    await (this.#measuring ??= diskOf(dirname(this.settings.filePath)).then((disk) => {
      this.#disk = disk;
      this.#measuring = undefined;
      this.look();
    }));
  }

  /** @param own the room below a channel's `max_bytes` */
  isShort(own?: BoundedRoom): boolean {
    const { bytes, freeBytes = 0, waitingBytes } = this.provider.statistics();
    const size = roomForPublishes(this.settings.maxBytes, this.context.limits);
    const spare = Math.min(
      beyondMargin({ size, free: size - bytes + freeBytes }),
      beyondMargin(this.#disk) + freeBytes,
      beyondMargin(own),
    ) - 2 * Math.max(waitingBytes, this.#largestWrite);
    this.#bytesUntilLook = Math.min(this.#bytesUntilLook, spare / MOST_GROWTH);
    const state = this.provider.kind === "memory" ? memory.status()?.state : undefined;
    return spare <= 0 || this.#hasRefused || state === "refusing" || state === "full";
  }

  #lookLater(): void {
    this.#timer = this.context.timers.after(LOOK_EVERY_MS, () => {
      this.#largestWrite = 0;
      this.#lookLater();
      void this.lookSoon();
    }, "roughly");
  }
}

function beyondMargin(room: BoundedRoom | undefined): number {
  return room ? room.free - Math.min(MARGIN.mostBytes, MARGIN.share * room.size) : Infinity;
}

/** Returns undefined if the disk does not tell. Its first refusal then shows that it is full. */
function diskOf(folder: string): Promise<BoundedRoom | undefined> {
  return measureDisk(folder).then(({ available, forRoot, size }) => {
    const free = available + (Deno.uid() === 0 ? forRoot : 0) - DISK_KEPT_BYTES;
    return { size, free };
  }, () => undefined);
}
