import {
  ChannelFull,
  type PublishEntry,
  type PublishRow,
  type RecordRow,
  type ReleaseRow,
  StorageFailure,
} from "../../contract.ts";
import { QueueLeases } from "../../jobs/leases.ts";
import { type BorrowedMessage, newMessage, recordSize } from "../../record.ts";
import type { ChannelState } from "../stores/channel_state.ts";
import { packExtensionRow } from "../requests/extension_packing.ts";
import {
  FIRST_OF_ENTRY,
  NOTE_OF_BATCH,
  type PublishAnswer,
  RowKind,
} from "../requests/messages.ts";
import { GroupNotes } from "./group_notes.ts";
import { errorOf } from "./outcomes.ts";
import { type Pack, Packer } from "../requests/packing.ts";
import { USES_RESERVE } from "./reserve.ts";
import type { Results } from "./results.ts";

export interface StateHolder {
  readonly state: ChannelState;
}

/**
 * A batch of publishes that is written in one transaction. The batch is built synchronously when
 * the database is ready for the next write. A publish that would exceed its channel's `max_bytes`
 * is rejected at that point, and the other publishes are still written.
 */
export class PublishGroup {
  #entries: PublishEntry[] = [];
  #refused: Map<PublishEntry, StorageFailure> | undefined;
  /** These bytes count against their channels' size limits until the database replies. */
  readonly #forming: { state: ChannelState; size: number }[] = [];
  #notes: GroupNotes | undefined;

  constructor(private readonly packer: Packer) {}

  get length(): number {
    return this.#entries.length;
  }

  get entries(): readonly PublishEntry[] {
    return this.#entries;
  }

  get refused(): number {
    return this.#refused?.size ?? 0;
  }

  /** 0 if every publish in the batch was rejected. */
  get rows(): number {
    return this.packer.rows;
  }

  get hasNotes(): boolean {
    return this.#notes !== undefined;
  }

  add(entry: PublishEntry): void {
    const { rows, marks } = entry;
    const firstRow = this.packer.rows;
    const refusal = rows.length === 1 ? this.#addRow(rows[0]) : this.#addRows(rows);
    if (refusal !== undefined) (this.#refused ??= new Map()).set(entry, refusal);
    else if (marks !== undefined) (this.#notes ??= new GroupNotes()).add(marks, firstRow);
    this.#entries.push(entry);
  }

  /** Call it after the last `add`. */
  addNotes(): void {
    this.#notes?.begin((row) => {
      const { message } = row;
      const state = stateOf(row);
      state.prefixes?.add(message.topic);
      const kind = RowKind.Set | FIRST_OF_ENTRY;
      this.packer.add(message, kind, state.index, NOTE_OF_BATCH, recordSize(message), 0n);
      return this.packer.rows - 1;
    });
  }

  /** Call it when the database has replied, before the next batch is formed. */
  endNotes(answer: PublishAnswer | undefined): void {
    this.#notes?.end(answer);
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

  /** Adds all rows of one publish to the batch, or none of them. */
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

  /** A hold is checked and reserves nothing, because it enters the channel only at its PUBREL. */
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
    message: BorrowedMessage,
    size: number,
    first: number,
  ): void {
    if (row.kind === "hold") {
      const { packetId, heldAt } = row.hold;
      this.packer.add(message, RowKind.Hold | first, state.index, packetId, size, heldAt);
    } else {
      state.prefixes?.add(message.topic);
      const usesReserve = row.kind === "set" && row.usesReserve ||
        row.kind === "retain" && row.usesAlertsShare;
      const extra = usesReserve ? USES_RESERVE : 0;
      this.packer.add(message, KINDS[row.kind] | first, state.index, extra, size, 0n);
    }
  }

  /** Gives the rows their offsets, and returns which publishes were refused or have failed alone. */
  results(answer: PublishAnswer | undefined): Results {
    let failures = this.#refused && new Map(this.#refused);
    let at = 0;
    for (const entry of this.#entries) {
      if (this.#refused?.has(entry) || entry.rows.length === 0) continue;
      const failure = answer?.failures?.get(at);
      if (failure !== undefined) (failures ??= new Map()).set(entry, errorOf(failure));
      for (const row of entry.rows) {
        if (answer?.offsets !== undefined) row.offset = answer.offsets[at];
        at++;
        if (row.kind === "retain" && row.message.payload.length === 0) {
          stateOf(row).foundTopics.delete(row.message.topic);
        }
      }
    }
    return { entries: this.#entries, failures };
  }

  /**
   * Call it after the database has replied. The stored messages then count as part of the channel's
   * size, and keeping the reservation would count them twice.
   */
  discharge(): void {
    if (this.#forming.length === 0) return;
    for (const { state, size } of this.#forming.splice(0)) state.formingBytes -= size;
  }
}

const NO_MESSAGE = newMessage({});

const KINDS = {
  append: RowKind.Append,
  set: RowKind.Set,
  retain: RowKind.Retain,
  enqueue: RowKind.Enqueue,
} as const;

/** Returns the room that a publish needs in each channel that has a size limit. */
export function boundedBytes({ rows }: PublishEntry): Map<ChannelState, number> {
  const needed = new Map<ChannelState, number>();
  for (const row of rows.filter(isRecord)) {
    const state = stateOf(row);
    if (!bounded(row, state)) continue;
    needed.set(state, (needed.get(state) ?? 0) + recordSize(messageOf(row)));
  }
  return needed;
}

/** Lets reads of storage return the values and jobs of a publish. A log's readers follow its channel. */
export function reportSettled({ rows }: PublishEntry): void {
  for (const row of rows) {
    if (row.kind === "set" || row.kind === "enqueue") stateOf(row).ends?.settled(row.offset);
  }
}

/** Only records get an offset and count against a channel's size limit. */
function isRecord(row: PublishRow): row is RecordRow {
  return row.kind !== "amqp-copy" && row.kind !== "amqp-drop" && row.kind !== "ingest" &&
    row.kind !== "release";
}

function messageOf(row: RecordRow): BorrowedMessage {
  if (row.kind !== "hold") return row.message;
  const { message, clientId } = row.hold;
  return message.clientId === clientId ? message : { ...message, clientId };
}

function stateOf(row: RecordRow | ReleaseRow): ChannelState {
  const { store } = row;
  if (store instanceof QueueLeases) return (store.rows as unknown as StateHolder).state;
  return (store as unknown as StateHolder).state;
}

function bounded(row: RecordRow, state: ChannelState): boolean {
  return state.maxBytes !== undefined && row.kind !== "set" && row.kind !== "retain";
}

function atBound({ channel }: ChannelState): StorageFailure {
  return new ChannelFull(`channel "${channel}" is at its max_bytes`);
}
