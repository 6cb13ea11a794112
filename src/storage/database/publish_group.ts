import {
  type PublishEntry,
  type PublishRow,
  type RecordRow,
  type ReleaseRow,
  StorageFailure,
} from "../contract.ts";
import { QueueLeases } from "../queue_leases.ts";
import { type Message, recordSize } from "../record.ts";
import type { ChannelState } from "./channel_state.ts";
import { carrier, packExtensionRow } from "./extension_packing.ts";
import { FIRST_OF_ENTRY, type PublishAnswer, RowKind } from "./messages.ts";
import { errorOf, goesOn, type PendingOutcome, type SettleBudget } from "./outcomes.ts";
import { type Pack, Packer } from "./packing.ts";

/** A store of a database provider, which gives access to its cached counters. */
export interface StateHolder {
  readonly state: ChannelState;
}

interface GroupResult {
  readonly answer: PublishAnswer | undefined;
  readonly failure: StorageFailure | undefined;
  readonly heard: (entry: PublishEntry) => void;
  readonly thrown: (error: unknown) => void;
}

/**
 * A batch of publish entries that is written in one transaction. It is built synchronously when the
 * writer is free. An entry that would exceed its channel's `max_bytes` is rejected here, and the
 * other entries are still written.
 */
export class PublishGroup implements PendingOutcome {
  #entries: PublishEntry[] = [];
  /** The failures of rejected entries, by index in `#entries`. */
  #refused: Map<number, StorageFailure> | undefined;
  /** The bytes that each record reserves in its channel until the writer replies. */
  #forming: { state: ChannelState; size: number }[] = [];
  #decision: GroupResult | undefined;
  /**
   * The number of entries settled so far. `#row` is the index of the next entry's first packed row.
   */
  #told = 0;
  #row = 0;

  constructor(private readonly packer: Packer) {}

  /** The number of entries in the batch, including rejected ones. */
  get length(): number {
    return this.#entries.length;
  }

  /** The number of entries rejected because of a channel's size limit. */
  get refused(): number {
    return this.#refused?.size ?? 0;
  }

  /** The number of rows to write. It is 0 if every entry was rejected. */
  get rows(): number {
    return this.packer.rows;
  }

  add(entry: PublishEntry): void {
    const { rows } = entry;
    const refusal = rows.length === 1 ? this.#addRow(rows[0]) : this.#addRows(rows);
    if (refusal !== undefined) {
      this.#refused ??= new Map();
      this.#refused.set(this.#entries.length, refusal);
    }
    this.#entries.push(entry);
  }

  pack(): Pack {
    return this.packer.finish();
  }

  #addRow(row: PublishRow): StorageFailure | undefined {
    if (!isRecord(row)) {
      this.#packOther(row, FIRST_OF_ENTRY);
      return undefined;
    }
    const state = stateOf(row);
    const message = messageOf(row);
    const size = recordSize(message);
    if (bounded(row, state) && !this.#charge(row, state, size)) return atBound(state);
    this.#pack(row, state, message, size, FIRST_OF_ENTRY);
    return undefined;
  }

  /**
   * Adds all rows of an entry or none. If one row does not fit, the bytes reserved for the others
   * are released.
   */
  #addRows(rows: readonly PublishRow[]): StorageFailure | undefined {
    const before = this.#forming.length;
    for (const row of rows) {
      if (!isRecord(row)) continue;
      const state = stateOf(row);
      if (!bounded(row, state)) continue;
      if (this.#charge(row, state, recordSize(messageOf(row)))) continue;
      for (const { state, size } of this.#forming.splice(before)) state.formingBytes -= size;
      return atBound(state);
    }
    rows.forEach((row, i) => {
      const first = i === 0 ? FIRST_OF_ENTRY : 0;
      if (!isRecord(row)) return this.#packOther(row, first);
      const message = messageOf(row);
      this.#pack(row, stateOf(row), message, recordSize(message), first);
    });
    return undefined;
  }

  #packOther(row: Exclude<PublishRow, RecordRow>, first: number): void {
    if (row.kind !== "release") return packExtensionRow(this.packer, row, first);
    const holder = { ...NO_MESSAGE, clientId: row.clientId };
    this.packer.add(holder, RowKind.Release | first, stateOf(row).index, row.packetId, 0, 0n);
  }

  /**
   * Reserves `size` bytes in the channel. Returns false if they do not fit. A held QoS 2 publish
   * must fit but reserves nothing, because it counts only against the provider's limit.
   */
  #charge(row: RecordRow, state: ChannelState, size: number): boolean {
    if (!state.hasRoomFor(size)) return false;
    if (row.kind === "hold") return true;
    state.formingBytes += size;
    this.#forming.push({ state, size });
    return true;
  }

  #pack(
    row: RecordRow,
    state: ChannelState,
    message: Message,
    size: number,
    first: number,
  ): void {
    if (row.kind === "hold") {
      const { packetId, heldAt } = row.hold;
      this.packer.add(message, RowKind.Hold | first, state.index, packetId, size, heldAt);
    } else {
      this.packer.add(message, KINDS[row.kind] | first, state.index, 0, size, 0n);
    }
  }

  /**
   * Records the result of the transaction, which `tell` then reports to the entries.
   * @param heard called for each entry just before its `settled` callback
   */
  decided(
    answer: PublishAnswer | undefined,
    failure: StorageFailure | undefined,
    heard: (entry: PublishEntry) => void,
    thrown: (error: unknown) => void,
  ): this {
    this.#decision = { answer, failure, heard, thrown };
    return this;
  }

  /**
   * Sets the rows' offsets and calls `settled` on the entries in submission order. The store
   * counters are already updated. If a callback throws, the error is reported and the other entries
   * are still settled. Returns false if the budget ran out before the last entry.
   */
  tell(turn: SettleBudget): boolean {
    const { answer, failure, heard, thrown } = this.#decision!;
    const offsets = answer?.offsets;
    const failures = answer?.failures;
    while (this.#told < this.#entries.length) {
      const entry = this.#entries[this.#told];
      let outcome = this.#refused?.get(this.#told);
      if (outcome === undefined) {
        const single = entry.rows.length === 0 ? undefined : failures?.get(this.#row);
        outcome = single === undefined ? failure : errorOf(single);
        for (const published of entry.rows) {
          if (offsets !== undefined) published.offset = offsets[this.#row];
          this.#row++;
        }
      }
      this.#told++;
      heard(entry);
      try {
        entry.settled(outcome);
      } catch (error) {
        thrown(error);
      }
      if (!goesOn(turn, entry)) return this.#told === this.#entries.length;
    }
    return true;
  }

  /**
   * Releases the reserved bytes once the writer has replied. Stored records are counted in their
   * channel's `bytes` from then on.
   */
  discharge(): void {
    for (const { state, size } of this.#forming) state.formingBytes -= size;
    this.#forming.length = 0;
  }
}

const NO_MESSAGE = carrier("", "", new Uint8Array(0));

const KINDS = {
  append: RowKind.Append,
  set: RowKind.Set,
  retain: RowKind.Retain,
  enqueue: RowKind.Enqueue,
} as const;

/**
 * Returns true if a row stores a message in a channel. Other rows get no offset and count against
 * no channel.
 */
function isRecord(row: PublishRow): row is RecordRow {
  return row.kind !== "amqp-copy" && row.kind !== "amqp-drop" && row.kind !== "ingest" &&
    row.kind !== "release";
}

function messageOf(row: RecordRow): Message {
  if (row.kind !== "hold") return row.message;
  const { message, clientId } = row.hold;
  return message.clientId === clientId ? message : { ...message, clientId };
}

function stateOf(row: RecordRow | ReleaseRow): ChannelState {
  const { store } = row;
  if (store instanceof QueueLeases) return (store.rows as unknown as StateHolder).state;
  return (store as unknown as StateHolder).state;
}

/**
 * Returns true if a row must be checked against its channel's `max_bytes`. Latest stores have no
 * such limit.
 */
function bounded(row: RecordRow, state: ChannelState): boolean {
  return state.maxBytes !== undefined && row.kind !== "set" && row.kind !== "retain";
}

function atBound({ channel }: ChannelState): StorageFailure {
  return new StorageFailure("full", `channel "${channel}" is at its max_bytes`);
}
