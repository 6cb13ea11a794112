import {
  ChannelFull,
  type Hold,
  type Priority,
  type RecordStore,
  StorageFailure,
} from "../../contract.ts";
import {
  type BorrowedMessage,
  type Message,
  type Offset,
  ownedMessage,
  recordSize,
  type StoredRecord,
} from "../../record.ts";
import type { ByteCount } from "./byte_count.ts";
import type { ChannelSnapshot } from "../state.ts";

/**
 * The base of the memory stores, which keeps their counters and holds. All changes are synchronous.
 * Methods return promises only because the database stores have the same interface.
 */
export abstract class MemoryStore implements RecordStore {
  protected nextOffset: Offset = 1;
  protected floorOffset: Offset = 1;
  #holds = new Map<string, Hold>();

  constructor(readonly channel: string, readonly count: ByteCount) {}

  next(): Offset {
    return this.nextOffset;
  }

  floor(): Offset {
    return this.floorOffset;
  }

  /** Checks the store's own limit. `pending` is what earlier rows of the same publish add. */
  abstract refusal(bytes: number, pending: number): StorageFailure | undefined;

  abstract growth(message: BorrowedMessage, bytes: number): number;

  /**
   * The caller has already counted the message's bytes against the memory limit. Returns undefined
   * if nothing was stored, which happens when an empty message deletes a topic that has no value.
   */
  abstract put(message: BorrowedMessage, bytes: number): StoredRecord<BorrowedMessage> | undefined;

  /** Returns undefined if there is no such hold. */
  heldBytes(clientId: string, packetId: number): number | undefined {
    const hold = this.#holds.get(holdKey(clientId, packetId));
    return hold && recordSize(hold.message);
  }

  putHold(hold: Hold<BorrowedMessage>): void {
    this.count.track(hold.message);
    this.#holds.set(holdKey(hold.clientId, hold.packetId), {
      ...hold,
      message: ownedMessage(hold.message),
    });
  }

  holds(): readonly Hold[] {
    return [...this.#holds.values()];
  }

  held(clientId: string, packetId: number): Promise<Message | undefined> {
    return Promise.resolve(this.#holds.get(holdKey(clientId, packetId))?.message);
  }

  abandonHold(clientId: string, packetId: number, _priority: Priority): Promise<boolean> {
    return Promise.resolve(this.dropHold(clientId, packetId));
  }

  dropHold(clientId: string, packetId: number): boolean {
    const key = holdKey(clientId, packetId);
    const hold = this.#holds.get(key);
    if (hold === undefined) return false;
    this.#holds.delete(key);
    this.count.track(undefined, hold.message);
    this.count.adjust(-recordSize(hold.message));
    return true;
  }

  /** Returns a consistent copy of the store's contents. */
  abstract copy(): ChannelSnapshot;

  /**
   * Loads the contents of a snapshot into an empty store, without checking size limits. The
   * payloads in `state` share the memory of the loaded snapshot file.
   */
  restore(state: ChannelSnapshot): void {
    this.nextOffset = state.next;
    this.floorOffset = state.floor;
    for (const hold of state.holds) {
      this.putHold(hold);
      this.count.adjust(recordSize(hold.message));
    }
  }
}

function holdKey(clientId: string, packetId: number): string {
  return packetId + ":" + clientId;
}

export function overBound(channel: string, bound: number): StorageFailure {
  return new ChannelFull(`channel ${channel} is at its max_bytes of ${bound}`);
}
