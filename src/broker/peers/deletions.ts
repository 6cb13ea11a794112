import { untilItWorks } from "../../platform/async/retry.ts";
import { fromMilliseconds } from "../../platform/time/clock.ts";
import { Fifo } from "../../platform/collections/fifo.ts";
import { errorText } from "../../platform/log/log.ts";
import type { LatestStore } from "../../storage/contract.ts";
import { retainedText, storeRows } from "../../storage/notes/rows.ts";
import {
  type BorrowedMessage,
  type Message,
  NO_PROPERTIES,
  recordSize,
} from "../../storage/record.ts";
import { isSystem } from "../../topics/filter.ts";
import type { Context } from "../context.ts";
import { type Destination, setsValue } from "../destination.ts";
import type { Copies } from "../publishing/copies.ts";
import type { OptionalSpace } from "../publishing/optional_space.ts";
import { RECEIVED_HEADER } from "../first_receipt.ts";

const DELETIONS = "$bridge/deletions";
/**
 * The topic of a dummy entry. No bridge rule matches this topic. After a restart, the broker keeps
 * adding to the store of deletions only if the store is not empty. The dummy entry makes sure of
 * that, even if no value has been deleted yet.
 */
const IN_USE = "$saguin";
/** The dummy payload has one byte, because storing an empty payload would remove the record. */
const ENTRY = Uint8Array.of(1);

/** A bridged broker that is offline for longer than this does not learn of the deletion. */
const KEPT_MS = 400 * 24 * 3_600_000;
const MOST_ENTRIES = 100_000;
const EARLY_BYTES = 256 * 1024;
const ENTRY_OVERHEAD_BYTES = 200;
const TRIM_EVERY_MS = 60_000;

/**
 * Records the deletions of retained messages and of values in `latest` channels. These records let
 * a bridge tell a deleted value from a lost one. Recording starts when a bridge is first used. That
 * can be this broker's own bridge, or one that connects from another saguin broker.
 */
export class RecordedDeletions {
  /** Has one entry for each topic whose value was deleted. Undefined until recording starts. */
  store: LatestStore | undefined;
  /**
   * Recent deletions of retained or `latest` values that are not stored yet, oldest first. This
   * buffer lets the first bridge learn of deletions that happened earlier.
   */
  readonly #early = new Fifo<Message>();
  #earlyBytes = 0;
  #trimmedAt = -Infinity;

  constructor(private readonly room: OptionalSpace, private readonly context: Context) {}

  /** If the broker was recording deletions before the restart, turns the recording on again. */
  async resume(): Promise<void> {
    if (this.room.provider.unopened?.includes(DELETIONS)) await this.start();
  }

  /** A storage failure is logged, and the next call tries again. */
  readonly start = untilItWorks(() => this.#open(), (error) => this.#failed(error));

  async #open(): Promise<void> {
    const { provider } = this.room;
    await provider.addStores([{ channel: DELETIONS, kind: "latest" }]);
    const store = this.store = provider.latest(DELETIONS);
    const messages = Array.from({ length: this.#early.length }, () => this.#early.shift()!)
      .filter((message) => this.room.take(recordSize(message)));
    if (store.size() === 0) messages.push(retainedText(IN_USE, "1", this.context.clock.wall()));
    if (messages.length === 0) return;
    await storeRows(
      provider,
      messages.map((message) => ({ kind: "set", store, message, offset: 0 })),
    );
  }

  #keepEarly(message: Message): void {
    this.#early.push(message);
    this.#earlyBytes += recordSize(message) + ENTRY_OVERHEAD_BYTES;
    while (this.#earlyBytes > EARLY_BYTES) {
      this.#earlyBytes -= recordSize(this.#early.shift()!) + ENTRY_OVERHEAD_BYTES;
    }
  }

  copies(published: BorrowedMessage, channel: Destination | undefined): Copies | undefined {
    const { store, room } = this;
    if (!setsValue(channel, published.retain)) return undefined;
    // The many removed presence states would push the deletions of clients out of the record.
    if (isSystem(published.topic)) return undefined;
    const headers = published.headers.filter(([name]) => name === RECEIVED_HEADER);
    const message = { ...published, payload: ENTRY, headers, properties: NO_PROPERTIES };
    if (store === undefined) return void this.#keepEarly(message);
    const bytes = recordSize(message);
    const fitting = room.take(bytes) ? Infinity : room.reserve / (bytes + ENTRY_OVERHEAD_BYTES);
    if (store.size() >= fitting && !this.#trimIsDue) {
      return void this.#failed("the provider is nearly full; raise its max_bytes");
    }
    // The other half of the reserve takes the deletions until the next trim.
    const most = Math.min(MOST_ENTRIES, Math.ceil(fitting / 2));
    return {
      provider: room.provider,
      rows: [{ kind: "set", store, message, offset: 0 }],
      bytes,
      unstored: () => this.#failed("storage refused the write"),
      accepted: () => void this.#trim(store, most).catch((error) => this.#failed(error)),
      // The entry of a refused deletion is never used, because the topic still has its value.
      refused: () => {},
    };
  }

  get #trimIsDue(): boolean {
    return this.context.clock.monotonic() - this.#trimmedAt >= TRIM_EVERY_MS;
  }

  async #trim(store: LatestStore, most: number): Promise<void> {
    const { clock } = this.context;
    if (!this.#trimIsDue) return;
    this.#trimmedAt = clock.monotonic();
    let ageMs = KEPT_MS;
    do {
      const before = clock.wall() - fromMilliseconds(ageMs);
      if (before > 0n) await store.trim(before, 0n);
      ageMs = Math.floor(ageMs * 3 / 4);
    } while (store.size() > most && ageMs > 0);
  }

  #failed(error: unknown): void {
    this.context.log.warn("cannot record deleted values for bridges", { error: errorText(error) });
  }
}
