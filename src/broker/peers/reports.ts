/**
 * Remembers which reports a bridged broker has had, so that it takes each of them once. A report is
 * one publish that sets or deletes a value. The memory outlives the value, and has up to three
 * entries for a topic:
 *
 * - `in`: the last report that came over a bridge. Any other current value is newer than it.
 * - `row`: the last other report that got a row in a table.
 * - `erased`: the reports that an operator has deleted. Its key does not show the topic.
 *
 * An entry is never stored before its value, because a resent value would then be dropped unstored.
 */
import { createHash } from "node:crypto";
import { untilItWorks } from "../../platform/async/retry.ts";
import { adjustForClockStep, fromMilliseconds, toMilliseconds } from "../../platform/time/clock.ts";
import { errorText } from "../../platform/log/log.ts";
import type { LatestStore } from "../../storage/contract.ts";
import { type MessageRecordRow, storeRows } from "../../storage/notes/rows.ts";
import { CLOCK_SETBACKS, KNOWN_REPORTS } from "../../storage/notes/bridge_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import {
  type BorrowedMessage,
  type Message,
  recordSize,
  utf8Length,
} from "../../storage/record.ts";
import { isSystem } from "../../topics/filter.ts";
import { eraseValues } from "../channels/erasing.ts";
import type { Context } from "../context.ts";
import type { Copies } from "../publishing/copies.ts";
import { isFirstHand, isRenamed, lastingPartOf, type RelayedRequest } from "./relays.ts";
import type { OptionalSpace } from "../publishing/optional_space.ts";
import { publishedHeaders } from "../session/delivery.ts";
import {
  isSameReport,
  type PastReport,
  payloadHash,
  type Report,
  type ValueVersion,
} from "./comparison.ts";
import { OwnTimes, type Setback } from "./own_times.ts";
import type { TopicValues } from "./values.ts";
import { firstReceivedMs } from "../first_receipt.ts";
import { messagesOf } from "../../storage/paging/value_pages.ts";

/**
 * What a value from a bridge is to this broker:
 * - `new`: a report that it has not had.
 * - `repeated`: one that has its rows already. It is stored as the value, without rows.
 * - `outdated`: one that is stored, or was replaced or erased here. It is dropped.
 */
type Novelty = "new" | "repeated" | "outdated";

/** The entry with the setbacks of the clock. It also shows that the store has been filled. */
const CLOCK = "clock";
const MOST_ENTRIES = 100_000;
const ENTRY_BYTES = 300;
const KEPT_MS = 400 * 24 * 3_600_000;
const TRIM_EVERY_MS = 600_000;
/** A longer topic is hashed, so that no database refuses it as a key. */
const LONGEST_KEY_BYTES = 1_024;
const ROWS_A_WRITE = 250;
const MOST_ERASED = 8;

/** `from` is the client id of the bridge, if the broker at its other end received the report first. */
type ReportEntry = Report & { readonly from?: string };

/** What is remembered of one topic. `storedMs` is on this broker's clock. */
export type Remembered =
  readonly (ReportEntry & { readonly slot: Slot; readonly storedMs: number })[];
type Slot = "in" | "row" | "erased";
const SLOTS: readonly Slot[] = ["in", "row", "erased"];

export class KnownReports {
  #times = new OwnTimes();
  /** Set once the store is open and filled. */
  #store: LatestStore | undefined;
  readonly #entries: NoteStore<ReportEntry[]>;
  readonly #clock: NoteStore<NoteOf<typeof CLOCK_SETBACKS>>;
  #trimmedAt = -Infinity;
  #failing = false;

  /**
   * @param alone true if the broker has no other provider than that of `room`
   * @param hasTables true if values that are already stored may have rows
   */
  constructor(
    private readonly values: TopicValues,
    private readonly room: OptionalSpace,
    private readonly context: Context,
    private readonly alone: boolean,
    private readonly hasTables: boolean,
  ) {
    this.#entries = new NoteStore<ReportEntry[]>(room.provider, KNOWN_REPORTS);
    this.#clock = new NoteStore(room.provider, CLOCK_SETBACKS);
  }

  /** A storage failure is logged, and the next call tries again. */
  readonly start = untilItWorks(() => this.#open(), (error) => this.#failed(error));

  async #open(): Promise<void> {
    const { values: store } = await NoteStore.open(this.room.provider, KNOWN_REPORTS);
    const clock = await this.#clock.find(CLOCK);
    this.#times = new OwnTimes(clock?.note, await this.values.newestMs());
    if (clock === undefined) await this.#fill(store);
    else if (clock.note === undefined) this.#write([this.#clockRow()]);
    this.#store = store;
    this.watchClock();
  }

  /** Remembers the values that were stored before the memory was. */
  async #fill(store: LatestStore): Promise<void> {
    const rows: MessageRecordRow[] = [];
    for await (const value of this.values.scan("#", false)) {
      if (store.size() >= this.#most) break;
      if (value.bridge !== "") rows.push(this.#entryRow("in", value));
      else if (this.hasTables) rows.push(this.#entryRow("row", value));
      if (rows.length === ROWS_A_WRITE) await storeRows(this.room.provider, rows.splice(0));
    }
    await storeRows(this.room.provider, [...rows, this.#clockRow()]);
  }

  /** Notes it if the clock has gone back. Call it before a value is stored, and after a step. */
  watchClock(): void {
    const store = this.#store;
    if (store === undefined || !this.#times.read(toMilliseconds(this.context.clock.wall()))) return;
    this.#write([this.#clockRow()]);
  }

  copies(message: BorrowedMessage, hasRows: boolean, current: boolean): Copies | undefined {
    const store = this.#store;
    if (store === undefined || isSystem(message.topic)) return undefined;
    this.watchClock();
    const slot = current && message.bridge !== "" ? "in" : "row";
    if (slot === "row" && !hasRows) return undefined;
    const rows = [this.#entryRow(slot, message)];
    // A QoS 0 value that needs no other write is delivered during an outage of the storage.
    const written = message.qos > 0 || hasRows;
    // A full provider takes a deletion or a replacement, so the entry must not make it refuse one.
    const together = this.alone && written && message.payload.length > 0 && this.room.excess === 0;
    const accepted = () => {
      if (!together) this.#write(rows);
      this.#trim(store).catch((error) => this.#failed(error));
    };
    const bytes = together ? recordSize(rows[0].message) : 0;
    const { provider } = this.room;
    return { provider, rows: together ? rows : [], bytes, accepted, refused() {} };
  }

  get setbacks(): readonly Setback[] {
    return this.#times.setbacks;
  }

  versionOf(value: BorrowedMessage, bridged: boolean): ValueVersion {
    const { hash, ms, id } = entryOf(value);
    return {
      hash,
      ms,
      id,
      bridged,
      after: value.bridge === "" ? this.#times.after(value) : undefined,
    };
  }

  /** @throws StorageFailure */
  async read(topic: string): Promise<Remembered> {
    const found = await Promise.all(SLOTS.map(async (slot) => {
      const stored = this.#store && await this.#entries.find(keyOf(slot, topic));
      if (stored?.note === undefined) return [];
      const storedMs = toMilliseconds(adjustForClockStep(stored.timestamp));
      return stored.note.map((entry) => ({ ...entry, slot, storedMs }));
    }));
    return found.flat();
  }

  /**
   * Returns the reports that the topic has had as its value, as the other end of a bridge sees them.
   * @param clientId the client id under which that bridge publishes here
   */
  past(remembered: Remembered, current: Message | undefined, clientId: string): PastReport[] {
    const currentMs = current === undefined ? -Infinity : this.#times.after(current);
    const past: PastReport[] = remembered.filter(({ slot }) => slot !== "row")
      .map(({ hash, ms, id, from, slot, storedMs }) => ({
        hash,
        ms,
        id,
        direct: from === clientId,
        ...storedMs > currentMs && { gone: true },
        ...slot === "erased" && { erased: true },
      }));
    if (current === undefined || current.bridge === "") return past;
    const { from, ...report } = entryOf(current);
    const known = past.some((each) => isSameReport(each, report));
    return known ? past : [...past, { ...report, direct: from === clientId }];
  }

  async novelty(request: RelayedRequest): Promise<Novelty> {
    try {
      const remembered = await this.read(request.topic);
      return this.judge(request, remembered, await this.values.get(request.topic), false);
    } catch (error) {
      this.#failed(error);
      return "new";
    }
  }

  /** Returns true if the topic was set or cleared after the message, or if storage cannot tell. */
  async hasLaterValue({ topic, arrival }: RelayedRequest): Promise<boolean> {
    try {
      const current = await this.values.get(topic);
      return current !== undefined && firstReceivedMs(current) > (arrival!.receivedMs ?? 0);
    } catch (error) {
      this.#failed(error);
      return true;
    }
  }

  /** @param resent true if the peer sent the value in answer to a SUBSCRIBE */
  judge(
    { payload, properties, arrival }: RelayedRequest,
    remembered: Remembered,
    current: Message | undefined,
    resent: boolean,
  ): Novelty {
    const hash = payloadHash(payload);
    const id = lastingPartOf(publishedHeaders(properties.userProperties).messageId ?? "");
    // Two reports can have the same millisecond, so the time names a report only in a copy.
    // A bridge copies no value that is held, so one with the held value's time is a report of its own.
    const { receivedMs } = arrival!;
    const follows = current !== undefined && firstReceivedMs(current) === receivedMs;
    const ms = arrival!.id === undefined || (isRenamed(arrival!) && !follows)
      ? receivedMs
      : undefined;
    // Another broker tells nothing but the payload. That must do while the topic has no value.
    const nameless = resent && id === "" && ms === undefined && current === undefined;
    const isIt = (report: Report) =>
      nameless ? report.hash === hash : isSameReport(report, { hash, id, ms: ms ?? NaN });
    const had = this.past(remembered, current, "").filter(isIt);
    if (had.some(({ gone, erased }) => erased || !gone)) return "outdated";
    return remembered.some(isIt) ? "repeated" : "new";
  }

  /**
   * Notes that an operator deletes the values of `filter`, so that no copy brings them back. Call it
   * before they are deleted.
   * @throws StorageFailure
   */
  async erase(filter: string): Promise<void> {
    const { values, context: { clock } } = this;
    // A memory provider opens the store only when a bridge connects.
    if (this.#store === undefined) {
      for await (const { bridge } of values.scan(filter, false)) {
        if (bridge !== "") await this.start();
      }
    }
    const store = this.#store;
    if (store === undefined) return;
    const rows = new Map<string, MessageRecordRow>();
    const note = async (topic: string) => {
      const [remembered, value] = await Promise.all([this.read(topic), values.get(topic)]);
      const known = [...value === undefined ? [] : [entryOf(value)], ...remembered];
      const entries = known.filter((each, at) =>
        at === known.findIndex((e) => isSameReport(e, each))
      )
        .slice(0, MOST_ERASED).map(({ hash, ms, id, from }): ReportEntry => ({
          hash,
          ms,
          id,
          from,
        }));
      rows.set(topic, this.#entries.row(keyOf("erased", topic), entries, clock.wall()));
      if (rows.size === ROWS_A_WRITE) await this.#noteErased(rows);
    };
    for await (const { topic } of values.scan(filter, false)) await note(topic);
    // The other broker may still have a value that has expired here.
    for (const prefix of ["in/", "row/"]) {
      for await (const entry of messagesOf(store, prefix + filter, false)) {
        const topic = entry.topic.slice(prefix.length);
        if (!(await values.get(topic))?.payload.length) await note(topic);
      }
    }
    await this.#noteErased(rows);
    for (const prefix of ["in/", "row/"]) await eraseValues(store, prefix + filter);
  }

  /** An operator deletes data to make room too, so a full provider must not prevent it. */
  async #noteErased(rows: Map<string, MessageRecordRow>): Promise<void> {
    if (rows.size === 0) return;
    const reserved = [...rows.values()].map((row) => ({ ...row, usesReserve: true }));
    rows.clear();
    await storeRows(this.room.provider, reserved).catch((error) => this.#failed(error));
  }

  get #most(): number {
    return Math.min(MOST_ENTRIES, Math.floor(this.room.reserve / ENTRY_BYTES));
  }

  #entryRow(slot: Slot, value: BorrowedMessage): MessageRecordRow {
    return this.#entries.row(keyOf(slot, value.topic), [entryOf(value)], value.timestamp);
  }

  #clockRow(): MessageRecordRow {
    return this.#clock.row(CLOCK, this.#times.setbacks, this.context.clock.wall());
  }

  /** Removes the entries that are too old, and then the oldest until the rest fits. */
  async #trim(store: LatestStore): Promise<void> {
    const { clock } = this.context;
    const overfull = store.size() > 2 * this.#most;
    if (clock.monotonic() - this.#trimmedAt < (overfull ? 0 : TRIM_EVERY_MS)) return;
    this.#trimmedAt = Infinity;
    try {
      let ageMs = KEPT_MS;
      do {
        const before = clock.wall() - fromMilliseconds(ageMs);
        if (before > 0n) await store.trim(before, 0n);
        ageMs = Math.floor(ageMs / 2);
      } while (store.size() > this.#most && ageMs > 0);
      if (await store.get(CLOCK) === undefined) this.#write([this.#clockRow()]);
    } finally {
      // Entries from the future cannot be removed by their age, so the next try waits too.
      this.#trimmedAt = clock.monotonic() + (store.size() > 2 * this.#most ? TRIM_EVERY_MS : 0);
    }
  }

  #write(rows: readonly MessageRecordRow[]): void {
    storeRows(this.room.provider, rows).then(
      () => this.#failing = false,
      (error) => this.#failed(error),
    );
  }

  #failed(error: unknown): void {
    const fields = { error: errorText(error) };
    if (!this.#failing) {
      this.context.log.warn("a bridge cannot check for repeated messages", fields);
    }
    this.#failing = true;
  }
}

function keyOf(slot: Slot, topic: string): string {
  if (slot !== "erased" && utf8Length(topic) <= LONGEST_KEY_BYTES) return `${slot}/${topic}`;
  return `${slot} ${createHash("sha256").update(topic).digest("base64url").slice(0, 22)}`;
}

function entryOf(value: BorrowedMessage): ReportEntry {
  const { payload, messageId, bridge: path, clientId } = value;
  return {
    hash: payloadHash(payload),
    ms: firstReceivedMs(value),
    id: lastingPartOf(messageId),
    from: isFirstHand(path) ? clientId : undefined,
  };
}
