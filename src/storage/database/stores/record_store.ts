import {
  type FlushedEnd,
  type Flushes,
  type Priority,
  type RecordStore,
  StorageFailure,
} from "../../contract.ts";
import { type Message, type Offset, type StoredRecord } from "../../record.ts";
import { SharedBytes } from "../../logs/shared_bytes.ts";
import type { ChannelState } from "./channel_state.ts";
import { StoreEnds } from "./store_ends.ts";
import { type RecordPack, unpackRecords } from "../requests/packing.ts";
import type { StateHolder } from "../writes/publish_group.ts";
import type { ReadPool } from "../requests/read_pool.ts";
import type { WriteQueue } from "../writes/queue.ts";

export interface StoreDependencies {
  readonly place: string;
  readonly writes: WriteQueue;
  readonly reads: ReadPool;
  readonly flushes?: Flushes | undefined;
}

/** The base class of all message stores in a database. */
export abstract class DatabaseRecordStore implements RecordStore, StateHolder {
  readonly #largePayloads = new SharedBytes();

  constructor(protected readonly deps: StoreDependencies, readonly state: ChannelState) {
    state.ends = deps.flushes && new StoreEnds(state.next, deps.flushes);
  }

  get channel(): string {
    return this.state.channel;
  }
  get flushed(): FlushedEnd | undefined {
    return this.state.ends;
  }
  next(): Offset {
    return this.state.next;
  }
  floor(): Offset {
    return this.state.floor;
  }
  bytes(): number {
    return this.state.bytes;
  }
  setMaxBytes(bytes: number | undefined): void {
    this.state.maxBytes = bytes;
  }

  async held(clientId: string, packetId: number): Promise<Message | undefined> {
    const { index: store } = this.state;
    const found = await this.deps.reads.read<RecordPack>({
      op: "hold",
      store,
      clientId,
      packetId,
    });
    const message = this.unpack(found)[0]?.message;
    return message === undefined ? undefined : { ...message, clientId };
  }

  abandonHold(clientId: string, packetId: number, priority: Priority): Promise<boolean> {
    return this.deps.writes.write(
      priority,
      { op: "abandonHold", store: this.state.index, clientId, packetId },
      clientId,
    );
  }

  /**
   * Loads the large payloads that an earlier read left out, and returns the complete records. All
   * readers of one payload share the same bytes in memory. A record that was deleted or replaced in
   * the meantime is returned as undefined.
   * @param readWhole reads records with their payloads
   * @throws StorageFailure
   */
  protected async withLargePayloads(
    records: readonly StoredRecord[],
    leftOut: readonly number[],
    readWhole: (records: readonly StoredRecord[]) => Promise<readonly (StoredRecord | undefined)[]>,
  ): Promise<(StoredRecord | undefined)[]> {
    const large = new Map(leftOut.map((i) => [records[i].offset, records[i]]));
    const payloads = await this.#largePayloads.get(
      leftOut.map((i) => records[i].offset),
      async (offsets) => {
        const found = new Map<Offset, Uint8Array>();
        for (const record of await readWhole(offsets.map((offset) => large.get(offset)!))) {
          // An erased record keeps its offset, but has no payload.
          if (record?.message.payload.length) found.set(record.offset, record.message.payload);
        }
        return found;
      },
    );
    const whole: (StoredRecord | undefined)[] = [...records];
    leftOut.forEach((at, i) => {
      const { offset, message } = records[at];
      const payload = payloads[i];
      whole[at] = payload && { offset, message: { ...message, payload } };
    });
    return whole;
  }

  /** @throws StorageFailure if a stored record is damaged */
  protected unpack(pack: RecordPack): StoredRecord[] {
    try {
      return unpackRecords(pack);
    } catch (error) {
      throw new StorageFailure(
        "failed",
        `storage ${this.deps.place}: a record of channel "${this.channel}" is damaged`,
        { cause: error },
      );
    }
  }
}
