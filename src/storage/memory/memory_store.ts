import { type Hold, type Priority, type RecordStore, StorageFailure } from "../contract.ts";
import {
  type Message,
  type Offset,
  ownedMessage,
  recordSize,
  type StoredRecord,
} from "../record.ts";
import type { ByteCount } from "./byte_count.ts";
import type { ChannelSnapshot } from "./state.ts";

/**
 * What every store of a memory provider has: the two counters and the held publishes. Whatever changes
 * is changed in one turn; the promises are there because the contract's other implementation waits.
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

  /** Why a record of `bytes` more than `pending` may not be stored here, whatever the provider says. */
  abstract refusal(bytes: number, pending: number): StorageFailure | undefined;

  /** Bytes the store grows by when `message` is put. */
  abstract growth(message: Message, bytes: number): number;

  /**
   * Stores a message of this module's own (`ownedMessage`) at the next offset. The bytes were charged by the
   * caller. Undefined when there is nothing to store: a deletion of a topic without a value.
   */
  abstract put(message: Message, bytes: number): StoredRecord | undefined;

  /** What a hold is charged; undefined when there is none. */
  heldBytes(clientId: string, packetId: number): number | undefined {
    const hold = this.#holds.get(holdKey(clientId, packetId));
    return hold && recordSize(hold.message);
  }

  putHold(hold: Hold): void {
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

  /** A copy of everything, in this turn. */
  abstract copy(): ChannelSnapshot;

  /**
   * Takes what a snapshot held, before anything else was stored; its payloads are views of the file's bytes.
   * Charged without asking.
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

/** The refusal of a channel that is at its own `max_bytes`. */
export function overBound(channel: string, bound: number): StorageFailure {
  return new StorageFailure("full", `channel ${channel} is at its max_bytes of ${bound}`);
}
