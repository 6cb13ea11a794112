import type { AppendStore, Provider, StorageFailure } from "../../storage/contract.ts";
import { type Message, type Offset, recordSize, type StoredRecord } from "../../storage/record.ts";
import { SharedBytes } from "../../storage/shared_bytes.ts";
import { payloadOffsetOf, sharedPayloadOf, withPayload } from "../../storage/shared_payload.ts";

/** A retained payload of this size or more is stored once for all persistent sessions. */
export const SHARED_FROM_BYTES = 4096;

/** A payload in the broadcast log that references can name. */
export class SharedPayload {
  /** The offset in the broadcast log. It is 0 until the payload has been stored. */
  offset: Offset = 0;
  /** The number of callers that are about to store or restore a reference. */
  claims = 0;
  /** The offsets of the stored references. */
  readonly references = new Set<Offset>();
  /** Resolves when the payload has been stored. The value is the failure, if the write failed. */
  stored: Promise<StorageFailure | undefined> = Promise.resolve(undefined);
  /** True if a full provider has deleted the payload. */
  evicted = false;

  /** @param value the offset in the retained store, or 0 if it is not known */
  constructor(readonly value: Offset) {}
}

/** What the shared payloads need from the broadcast log. */
export interface PayloadLog {
  readonly store: AppendStore;
  /** Reports that a shared payload has been committed. */
  committed(offset: Offset, message: Message): void;
  /** Asks for the deletion of a record. */
  release(offset: Offset): void;
}

/**
 * Stores a large retained payload once in the broadcast log, however many persistent sessions wait
 * for it. The payload is deleted after its last reference. `storage/shared_payload.ts` describes
 * the records.
 */
export class SharedPayloads {
  readonly #byValue = new Map<Offset, SharedPayload>();
  readonly #byOffset = new Map<Offset, SharedPayload>();
  readonly #byReference = new Map<Offset, SharedPayload>();
  readonly #bytes = new SharedBytes();

  constructor(private readonly log: PayloadLog) {}

  /**
   * Returns the shared payload of a retained value, and stores it if necessary. The payload stays
   * stored until the caller calls `unclaim`.
   */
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

  /** Records that the record at `offset` is a reference to `payload`. */
  referenced(offset: Offset, payload: SharedPayload): void {
    payload.references.add(offset);
    this.#byReference.set(offset, payload);
  }

  /**
   * Deletes the payloads whose last references are among `offsets`. Call it only after the deletion
   * of these records is committed, so that a crash leaves no reference without its payload.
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

  /**
   * Takes note of the records that a full provider has deleted. Returns the offsets of the messages
   * that are lost by this. A reference is lost with its payload, and is returned only once.
   */
  evicted(offsets: readonly Offset[]): readonly Offset[] {
    if (this.#byOffset.size + this.#byReference.size === 0) return offsets;
    const lost = new Set(offsets.filter((offset) => !this.#byReference.get(offset)?.evicted));
    for (const offset of offsets) {
      const payload = this.#byOffset.get(offset);
      if (payload === undefined) continue;
      payload.evicted = true;
      this.#forget(payload);
      for (const reference of payload.references) lost.add(reference);
    }
    this.removed(offsets);
    return [...lost];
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

  /** Returns the payload at `offset` if it is in memory. */
  find(offset: Offset): Uint8Array | undefined {
    return this.#bytes.find(offset);
  }

  /**
   * Returns the payload at `offset`, or undefined if a full provider has deleted it.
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
   * Takes a shared payload or a reference that was found at the start. For a reference, it returns
   * the record with its payload. It returns undefined if there is nothing to deliver.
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

  /** Deletes the payloads that have no reference. Call it once, after the whole log is restored. */
  restored(): void {
    for (const payload of this.#byOffset.values()) if (payload.value === 0) this.unclaim(payload);
  }
}
