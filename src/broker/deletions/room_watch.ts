import { dirname } from "node:path";
import type { ProviderConfiguration } from "../../config/configuration.ts";
import { measureDisk, UNKNOWN_SPACE } from "../../platform/free_space.ts";
import { memory } from "../../platform/memory/account.ts";
import type { Timer } from "../../platform/time/timers.ts";
import {
  type Provider,
  roomForPublishes,
  usedBytes,
  type WriteWatcher,
} from "../../storage/contract.ts";
import type { Context } from "../context.ts";

/** Other programs fill a disk too, and not every write is a publish. */
const LOOK_EVERY_MS = 1_000;

/** This much of a limit is left for the writes that arrive until a deletion has freed space. */
const MARGIN = { share: 1 / 20, mostBytes: 64 * 1024 ** 2 };

/** SQLite refuses publishes before a disk is quite full, because its log needs room. */
const DISK_KEPT_BYTES = 1024 ** 2;

/** A small publish takes many times its size, in pages, indexes and the log. */
export const MOST_GROWTH = 32;

/**
 * On a full disk, deleting less than this loses data and makes no room that lasts. If the database
 * itself fills the disk, a shorter retention also ends its growth, so a little is enough.
 */
export const USEFUL_BYTES = { onForeignFill: 1024 ** 2, onOwnFill: 64 * 1024 };

export interface BoundedRoom {
  readonly size: number;
  readonly free: number;
}

/** Tells when a provider, or a channel in it, is about to refuse a write for lack of room. */
export class RoomWatch implements WriteWatcher {
  #disk: BoundedRoom | undefined;
  #measuring: Promise<void> | undefined;
  /** What has refused a write since the last regular look. */
  readonly #refusals = new Set<"limit" | "disk">();
  #largestWrite = 0;
  #bytesUntilLook = 0;
  #timer: Timer | undefined;

  /** @param look is called whenever the room may have changed */
  constructor(
    private readonly provider: Provider,
    private readonly settings: ProviderConfiguration,
    private readonly context: Context,
    private readonly look: () => Promise<void>,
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

  refusedForRoom(by: "limit" | "disk"): void {
    this.#refusals.add(by);
    void this.lookSoon();
  }

  /** Looks once the running write is handed over, and again when the disk has answered. */
  async lookSoon(): Promise<void> {
    this.#bytesUntilLook = Infinity;
    const { settings } = this;
    if (settings.type === "sqlite") this.#measuring ??= this.#measure(dirname(settings.filePath));
    await Promise.all([Promise.resolve().then(this.look), this.#measuring]);
  }

  /** Of a disk that does not tell its room, the first refusal shows that it is full. */
  async #measure(folder: string): Promise<void> {
    const { available, forRoot, size } = await measureDisk(folder).catch(() => UNKNOWN_SPACE);
    this.#disk = { size, free: available + (Deno.uid() === 0 ? forRoot : 0) - DISK_KEPT_BYTES };
    this.#measuring = undefined;
    await this.look();
  }

  /** @param own the room below a channel's `max_bytes` */
  isAtLimit(own?: BoundedRoom): boolean {
    const ofProvider = roomBelowLimit(this.provider, this.settings, this.context);
    const state = this.provider.kind === "memory" ? memory.status()?.state : undefined;
    return this.#isShort(Math.min(beyondMargin(ofProvider), beyondMargin(own))) ||
      this.#refusals.has("limit") || state === "refusing" || state === "full";
  }

  /** Returns the least that is worth deleting for the disk, or undefined if it has room or loans will yield. */
  usefulBytes(): number | undefined {
    const { bytes, freeBytes = 0 } = this.provider.statistics();
    const isShort = this.#isShort(beyondMargin(this.#disk) + freeBytes);
    if (!isShort && !this.#refusals.has("disk")) return undefined;
    if (this.context.bursts.room.onDiskOf(this.provider) >= USEFUL_BYTES.onForeignFill) return;
    const isOwnFill = 2 * bytes > (this.#disk?.size || Infinity);
    return isOwnFill ? USEFUL_BYTES.onOwnFill : USEFUL_BYTES.onForeignFill;
  }

  /** Also decides when to look again. A disk can stay short, and must not be measured at each write. */
  #isShort(room: number): boolean {
    const spare = room - 2 * Math.max(this.provider.statistics().waitingBytes, this.#largestWrite);
    const untilLook = spare > 0 ? spare / MOST_GROWTH : USEFUL_BYTES.onOwnFill;
    this.#bytesUntilLook = Math.min(this.#bytesUntilLook, untilLook);
    return spare <= 0;
  }

  #lookLater(): void {
    this.#timer = this.context.timers.after(LOOK_EVERY_MS, () => {
      this.#largestWrite = 0;
      this.#refusals.clear();
      this.#lookLater();
      void this.lookSoon();
    }, "roughly");
  }
}

/** Returns the bytes that a provider can take until it, or its disk, is nearly full. */
export function spareBytes(
  provider: Provider,
  settings: ProviderConfiguration,
  context: Context,
): number {
  const { free = Infinity, lacking = 0 } = provider.diskRoom ?? {};
  const onDisk = lacking > 0 ? 0 : free - DISK_KEPT_BYTES;
  const room = Math.min(onDisk, beyondMargin(roomBelowLimit(provider, settings, context)));
  // Stored with their indexes, the waiting writes take more than their size.
  return Math.max(0, room - 2 * provider.statistics().waitingBytes);
}

function roomBelowLimit(
  provider: Provider,
  { maxBytes }: ProviderConfiguration,
  { limits }: Context,
): BoundedRoom {
  const size = roomForPublishes(maxBytes, limits);
  return { size, free: size - usedBytes(provider.statistics()) };
}

function beyondMargin(room: BoundedRoom | undefined): number {
  return room ? room.free - Math.min(MARGIN.mostBytes, MARGIN.share * room.size) : Infinity;
}
