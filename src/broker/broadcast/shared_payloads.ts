import type { AppendStore, Provider, StorageFailure } from "../../storage/contract.ts";
import { type Message, type Offset, recordSize, type StoredRecord } from "../../storage/record.ts";
import { SharedBytes } from "../../storage/logs/shared_bytes.ts";
import {
  payloadOffsetOf,
  sharedPayloadOf,
  withPayload,
} from "../../storage/logs/shared_payload.ts";

/** A retained payload of at least this size is stored once for all persistent sessions. */
export const SHARED_FROM_BYTES = 4096;

/** A large retained payload that is stored only once. */
export class SharedPayload {
  /** Its offset in the broadcast log, or 0 until it has been stored. */
  offset: Offset = 0;
  /**
   * The number of callers that are about to store or restore a message which refers to this
   * payload. The payload is kept while this number is above 0.
   */
  claims = 0;
  readonly references = new Set<Offset>();
  /** Resolves when the payload has been stored. The value is the failure, if the write failed. */
  stored: Promise<StorageFailure | undefined> = Promise.resolve(undefined);

  /** `value` is the offset of the retained message, or 0 if it is not known. */
  constructor(readonly value: Offset) {}
}

interface PayloadLog {
  readonly store: AppendStore;
  committed(offset: Offset, message: Message): void;
  release(offset: Offset): void;
}

/**
 * Stores a large retained payload only once, even if many persistent sessions wait for it. Each
 * session's queued message refers to that copy. The copy is deleted when no message refers to it.
 * `storage/logs/shared_payload.ts` describes the stored format.
 */
export class SharedPayloads {
  readonly #byValue = new Map<Offset, SharedPayload>();
  readonly #byOffset = new Map<Offset, SharedPayload>();
  readonly #byReference = new Map<Offset, SharedPayload>();
  readonly #bytes = new SharedBytes();

  constructor(private readonly log: PayloadLog) {}

  /** The payload is kept at least until the caller calls `unclaim`. */
  claim({ offset: value, message }: StoredRecord, provider: Provider): SharedPayload {
    let payload = this.#byValue.get(value);
    if (payload === undefined) {
      this.#byValue.set(value, payload = new SharedPayload(value));
      payload.stored = this.#store(payload, sharedPayloadOf(message), provider);
    }
    payload.claims++;
    return payload;
  }

  #store(payload: SharedPayload, message: Message, provider: Provider): SharedPayload["stored"] {
    const row = { kind: "append" as const, store: this.log.store, message, offset: 0 };
    return new Promise((resolve) => {
      const settled = (failure: StorageFailure | undefined) => {
        if (failure === undefined) {
          this.#byOffset.set(payload.offset = row.offset, payload);
          this.#bytes.keep(row.offset, message.payload);
          this.log.committed(row.offset, message);
        } else this.#forget(payload);
        resolve(failure);
      };
      provider.submit({ rows: [row], bytes: recordSize(message), settled });
      provider.hurry?.();
    });
  }

  unclaim(payload: SharedPayload): void {
    payload.claims--;
    this.#releaseIfUnused(payload);
  }

  referenced(offset: Offset, payload: SharedPayload): void {
    payload.references.add(offset);
    this.#byReference.set(offset, payload);
  }

  /**
   * Call it only after the messages' deletion is committed, so that a crash cannot leave a message
   * without its payload.
   */
  removed(offsets: readonly Offset[]): void {
    if (this.#byReference.size === 0) return;
    for (const offset of offsets) {
      const payload = this.#byReference.get(offset);
      if (payload === undefined) continue;
      this.#byReference.delete(offset);
      payload.references.delete(offset);
      this.#releaseIfUnused(payload);
    }
  }

  #releaseIfUnused(payload: SharedPayload): void {
    if (payload.claims > 0 || payload.references.size > 0) return;
    if (this.#byOffset.has(payload.offset)) this.log.release(payload.offset);
    this.#forget(payload);
  }

  #forget(payload: SharedPayload): void {
    this.#byOffset.delete(payload.offset);
    if (this.#byValue.get(payload.value) === payload) this.#byValue.delete(payload.value);
  }

  find(offset: Offset): Uint8Array | undefined {
    return this.#bytes.find(offset);
  }

  /**
   * Returns the shared payload at `offset`, or undefined if it was deleted because storage was
   * full.
   * @throws StorageFailure
   */
  async read(offset: Offset): Promise<Uint8Array | undefined> {
    const [bytes] = await this.#bytes.get([offset], async () => {
      const page = await this.log.store.readFrom(offset, 1, 1);
      const records = page.belowFloor ? [] : page.records.filter((each) => each.offset === offset);
      return new Map(records.map(({ message }) => [offset, message.payload]));
    });
    return bytes;
  }

  /**
   * Loads one stored entry of the broadcast log at startup. Call this method only for these two
   * kinds of entry:
   * - A payload: remembers it, and returns undefined.
   * - A message that refers to a payload: returns the message with the payload filled in, or
   *   undefined if the payload is missing.
   * @throws StorageFailure
   */
  async restore({ offset, message }: StoredRecord): Promise<StoredRecord | undefined> {
    const named = payloadOffsetOf(message);
    if (named === undefined) {
      const payload = new SharedPayload(0);
      payload.claims++;
      this.#byOffset.set(payload.offset = offset, payload);
      this.#bytes.keep(offset, message.payload);
      return undefined;
    }
    const payload = this.#byOffset.get(named);
    const bytes = payload && await this.read(named);
    if (payload === undefined || bytes === undefined) return void this.log.release(offset);
    this.referenced(offset, payload);
    return { offset, message: withPayload(message, bytes) };
  }

  /** Call it once at startup, after all queued messages are restored. */
  restored(): void {
    for (const payload of this.#byOffset.values()) if (payload.value === 0) this.unclaim(payload);
  }
}
