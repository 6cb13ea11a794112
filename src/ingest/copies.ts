import type { Copies } from "../broker/publishing/copies.ts";
import { systemClock, toMilliseconds } from "../platform/time/clock.ts";
import { appended } from "../platform/collections/appended.ts";
import { memory } from "../platform/memory/account.ts";
import type { Provider, PublishRow, StorageFailure } from "../storage/contract.ts";
import type { IngestedRow, IngestStore } from "../storage/contract/ingest.ts";
import type { MessageRecordRow } from "../storage/notes/rows.ts";
import {
  type BorrowedMessage,
  NO_HEADERS,
  NO_PROPERTIES,
  ownedMessage,
  recordSize,
} from "../storage/record.ts";
import { binaryDocument, type Document, documentOf } from "../storage/tables/document.ts";
import {
  type Decoded,
  faultOf,
  MOST_ROW_TEXT,
  type PayloadFault,
  TooManyRows,
} from "./payloads/decoded.ts";
import type { PayloadDecoder } from "./payloads/decoders.ts";
import type { BirthWrites } from "./payloads/sparkplug_births.ts";
import type { WillNote } from "./facts/known_wills.ts";
import type { WillWrites } from "./facts/wills.ts";
import { isWill } from "../broker/will_flag.ts";
import type { TableCounts } from "./table_counts.ts";
import type { WaitingRows } from "../broker/publishing/waiting_rows.ts";
import { atRowTime } from "../broker/first_receipt.ts";

export interface TableRoute {
  readonly table: number;
  readonly decoder: PayloadDecoder | undefined;
  /** The route's `received_at`, if it is written. */
  readonly receivedAt?: "here" | "origin" | undefined;
  /** The route's `qos0_commit_interval`. */
  readonly waitMs: number | undefined;
  /** Notes that a row of the table is a Will, if the table needs to know. */
  readonly noteWill?: (row: BorrowedMessage, kind: WillNote["kind"]) => WillWrites | undefined;
  /** Notes any other message, which may be the first after a Will. */
  readonly noteMessage?: (topic: string) => WillWrites | undefined;
}

/** A row that a message would have. */
export interface UnstoredRow extends Omit<IngestedRow, "id"> {
  /** True if the table would note it as a Will. */
  readonly isWill: boolean;
}

/**
 * The estimated memory overhead, in bytes, of one table row that waits to be written. The row's
 * text is counted separately. The overhead counts towards storage backpressure, because a small
 * message can produce thousands of rows.
 */
const BYTES_OF_A_ROW = 1024;

const LONGEST_KEPT_BYTES = 1024;

const encoder = new TextEncoder();

/** The rows that one published message adds to the SQL tables. One transaction stores them all. */
export class IngestedCopies implements Copies {
  readonly permanent = true;
  rows: PublishRow[] = [];
  bytes = 0;
  onRefused: (() => void) | undefined;
  onMissingBirth: ((topic: string) => void) | undefined;
  /** The rows that hold no measurement, such as the row for a Sparkplug command. */
  #others: Set<PublishRow> | undefined;
  #faults: [table: number, fault: PayloadFault][] | undefined;
  #birth: BirthWrites | undefined;
  #wills: WillWrites[] | undefined;
  #read: { readonly row: BorrowedMessage; readonly document: Document } | undefined;
  #routes: TableRoute[] = [];

  constructor(
    readonly provider: Provider,
    private readonly store: IngestStore,
    private readonly message: BorrowedMessage,
    private readonly tables: readonly TableCounts[],
    private readonly waiting: WaitingRows,
  ) {}

  /** Does nothing if an earlier route has already added rows for the table. */
  enter(route: TableRoute, isLateWill?: boolean): void {
    const { table, decoder, receivedAt, waitMs } = route;
    if (this.rows.some((row) => row.kind === "ingest" && row.table === table)) return;
    // A row that is committed at once begins a wait too, which is that of the table's rollups.
    if (waitMs !== undefined) this.waiting.add(table, waitMs);
    this.#routes = appended(this.#routes, route);
    const message = atRowTime(this.message, receivedAt);
    if (message !== this.message) systemClock.backdated(message.timestamp);
    const first = this.rows.length;
    const decoded = decoder && decode(decoder, this.message, isLateWill);
    if (decoded === undefined || decoded.isUnchanged) this.#add(table, message, false, true);
    else this.#addDecoded(table, message, decoded, decoder!.births);
    if (route.noteWill === undefined || decoded?.isOvertaken) return;
    if (!decoded?.isDeath && !isWill(message)) {
      return this.#addWillWrites(route.noteMessage?.(message.topic));
    }
    const kind = decoded?.isOutdated ? "outdated" : decoded?.isDeath ? "death" : "will";
    for (const row of this.rows.slice(first)) {
      if (row.kind === "ingest") this.#addWillWrites(route.noteWill(row.message, kind));
    }
  }

  #addWillWrites(writes: WillWrites | undefined): void {
    if (writes === undefined) return;
    (this.#wills ??= []).push(writes);
    this.#addNotes(writes.rows);
  }

  #addDecoded(
    table: number,
    message: BorrowedMessage,
    { docs, others = [], faults = [], isDeath, isWritten }: Decoded,
    births: PayloadDecoder["births"],
  ): void {
    for (const fault of faults) (this.#faults ??= []).push([table, fault]);
    const bare = bareOf(message);
    const all = [...docs, ...others];
    for (const [i, doc] of all.entries()) {
      this.#add(
        table,
        { ...bare, payload: encoder.encode(doc) },
        i > 0,
        !isDeath && i < docs.length,
        isWritten,
      );
    }
    if (all.length === 0) this.#add(table, bare, false, false);
    if (all.length > 1) {
      this.bytes += all.length * BYTES_OF_A_ROW;
      memory.grew(this.bytes);
    }
    const birth = births?.writesFor(message.topic);
    if (birth === undefined) return;
    this.#birth = birth;
    this.#addNotes(birth.rows);
  }

  #addNotes(rows: readonly MessageRecordRow[]): void {
    for (const row of rows) {
      this.rows.push(row);
      this.bytes += recordSize(row.message);
    }
  }

  #add(
    table: number,
    message: BorrowedMessage,
    continues: boolean,
    isReading: boolean,
    isDocument = false,
  ): void {
    const row = {
      kind: "ingest",
      store: this.store,
      table,
      message,
      continues,
      isDocument,
      offset: 0,
    } as const;
    this.rows = appended(this.rows, row);
    this.bytes += recordSize(message);
    if (!isReading) (this.#others ??= new Set()).add(row);
  }

  /** Parses a row for alerts. The check for misfits takes the result, if it is small enough to keep. */
  documentOf(row: BorrowedMessage): Document {
    const document = documentOf(row.payload);
    if (row.payload.length <= LONGEST_KEPT_BYTES) this.#read = { row, document };
    return document;
  }

  defer(lost: (failure: StorageFailure) => void): boolean {
    if (this.#birth?.isUrgent) return false;
    // The wait that `enter` began may have ended, if the publish has stood behind another one.
    for (const { table, waitMs } of this.#routes) {
      if (waitMs === undefined || !this.waiting.add(table, waitMs)) return false;
    }
    const rows = this.rows.map((row) =>
      row.kind === "ingest" ? { ...row, message: ownedMessage(bareOf(row.message)) } : row
    );
    const bytes = this.bytes + (rows.length === 1 ? BYTES_OF_A_ROW : 0);
    const settled = afterWait(lost, this.#birth, this.#wills);
    // A query may look for a Will's row only once, so the Will settles with the commit.
    this.#birth = this.#wills = undefined;
    this.provider.submit({ rows, bytes, deferred: true, settled });
    return true;
  }

  accepted(): void {
    for (const will of this.#wills ?? []) will.settled(true);
    for (const [table, fault] of this.#faults ?? []) this.tables[table].misfit(fault, this.message);
    if (this.#faults?.some(([, fault]) => fault.needsBirth)) {
      this.onMissingBirth?.(this.message.topic);
    }
    const mayBeBare = this.#routes.length > 1 &&
      this.#routes.some(({ table }) => this.tables[table].takesBareValues);
    for (const row of this.rows) {
      if (row.kind !== "ingest") continue;
      const document = row.message === this.#read?.row ? this.#read.document : undefined;
      this.tables[row.table].accepted(row.message, !this.#others?.has(row), document, mayBeBare);
    }
  }

  /**
   * Rows that were already committed to a separate database stay there. If the publisher retries,
   * they can be duplicated.
   * @param written true if the rows were stored despite the refusal
   */
  refused(written: boolean): void {
    this.onRefused?.();
    for (const will of this.#wills ?? []) will.settled(written);
    if (!written) this.#birth?.failed();
  }
}

function bareOf(message: BorrowedMessage): BorrowedMessage {
  return { ...message, headers: NO_HEADERS, properties: NO_PROPERTIES };
}

/** A closure that a method made would keep the message, and with it the read buffer. */
function afterWait(
  lost: (failure: StorageFailure) => void,
  birth: BirthWrites | undefined,
  wills: readonly WillWrites[] | undefined,
) {
  return (failure: StorageFailure | undefined) => {
    for (const will of wills ?? []) will.settled(failure === undefined);
    if (failure === undefined) return;
    birth?.failed();
    lost(failure);
  };
}

function decode(decoder: PayloadDecoder, message: BorrowedMessage, isLateWill?: boolean): Decoded {
  const { payload, topic, messageId } = message;
  try {
    const receivedMs = Math.floor(toMilliseconds(atRowTime(message, "origin").timestamp));
    const decoded = decoder.decode(payload, topic, receivedMs, isLateWill);
    // Every row repeats the message id, which the publisher may have chosen.
    if (decoded.docs.length * messageId.length > MOST_ROW_TEXT) throw new TooManyRows();
    return decoded;
  } catch (error) {
    const others = decoder.readable ? [] : [binaryDocument(payload)];
    return { docs: [], others, faults: [faultOf(error)] };
  }
}
