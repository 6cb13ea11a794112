/** Turns one published message into the rows of its ingest tables. */
import type { Copies } from "../broker/publishing/copies.ts";
import { atFirstReceipt } from "../broker/publishing/origin_times.ts";
import { toMilliseconds } from "../platform/clock.ts";
import { memory } from "../platform/memory/account.ts";
import type { Provider, PublishRow } from "../storage/contract.ts";
import type { IngestStore } from "../storage/ingest.ts";
import { type Message, NO_HEADERS, NO_PROPERTIES, recordSize } from "../storage/record.ts";
import { binaryDocument } from "../storage/tables/document.ts";
import {
  type Decoded,
  faultOf,
  MOST_ROW_TEXT,
  type PayloadFault,
  TooManyRows,
} from "./payloads/decoded.ts";
import type { PayloadDecoder } from "./payloads/decoders.ts";
import type { BirthWrites } from "./payloads/sparkplug_births.ts";
import type { TableCounts } from "./table_counts.ts";

/** The settings of one ingest route that decide which rows a message gives. */
export interface TableRoute {
  readonly table: number;
  readonly decoder: PayloadDecoder | undefined;
  /** True if a row's time is the time at which the first broker received the message. */
  readonly originTime: boolean;
}

/**
 * The estimated memory of a row that waits to be written, without its text. A small message can give
 * thousands of rows, so this memory must count towards the provider's backpressure.
 */
const BYTES_OF_A_ROW = 1024;

const encoder = new TextEncoder();

/** The rows that one published message adds to the SQL tables. One transaction stores them all. */
export class IngestedCopies implements Copies {
  readonly permanent = true;
  readonly rows: PublishRow[] = [];
  bytes = 0;
  /** The rows that hold no reading, such as a Sparkplug command. */
  #others: Set<PublishRow> | undefined;
  #faults: [table: number, fault: PayloadFault][] | undefined;
  #birth: BirthWrites | undefined;

  constructor(
    readonly provider: Provider,
    private readonly store: IngestStore,
    private readonly message: Message,
    private readonly tables: readonly TableCounts[],
  ) {}

  /** Adds the rows for one route, unless an earlier route has given rows to the same table. */
  enter({ table, decoder, originTime }: TableRoute): void {
    if (this.rows.some((row) => row.kind === "ingest" && row.table === table)) return;
    const message = originTime ? atFirstReceipt(this.message) : this.message;
    if (decoder === undefined) this.#add(table, message, false, true);
    else this.#addDecoded(table, message, decoder);
  }

  #addDecoded(table: number, message: Message, decoder: PayloadDecoder): void {
    const { docs, others = [], faults = [] } = decode(decoder, this.message);
    for (const fault of faults) (this.#faults ??= []).push([table, fault]);
    const bare = { ...message, headers: NO_HEADERS, properties: NO_PROPERTIES };
    const all = [...docs, ...others];
    for (const [i, doc] of all.entries()) {
      this.#add(table, { ...bare, payload: encoder.encode(doc) }, i > 0, i < docs.length);
    }
    if (all.length === 0) this.#add(table, bare, false, false);
    if (all.length > 1) {
      this.bytes += all.length * BYTES_OF_A_ROW;
      memory.grew(this.bytes);
    }
    const birth = decoder.births?.writesFor(message.topic);
    if (birth === undefined) return;
    this.#birth = birth;
    for (const row of birth.rows) {
      this.rows.push(row);
      this.bytes += recordSize(row.message);
    }
  }

  #add(table: number, message: Message, continues: boolean, isReading: boolean): void {
    const row = {
      kind: "ingest",
      store: this.store,
      table,
      message,
      continues,
      offset: 0,
    } as const;
    this.rows.push(row);
    this.bytes += recordSize(message);
    if (!isReading) (this.#others ??= new Set()).add(row);
  }

  accepted(): void {
    for (const [table, fault] of this.#faults ?? []) this.tables[table].misfit(fault, this.message);
    for (const row of this.rows) {
      if (row.kind !== "ingest") continue;
      this.tables[row.table].accepted(row.message, !this.#others?.has(row));
    }
  }

  /**
   * Notes that a Sparkplug birth still has to be stored. Rows that were already committed in a
   * separate database stay there, so a retry by the publisher can create duplicate rows.
   */
  refused(written: boolean): void {
    if (!written) this.#birth?.failed();
  }
}

/** Decodes the payload of a message. A result without documents means: store the payload itself. */
function decode(decoder: PayloadDecoder, message: Message): Decoded {
  const { payload, topic, messageId } = message;
  try {
    const receivedMs = Math.floor(toMilliseconds(atFirstReceipt(message).timestamp));
    const decoded = decoder.decode(payload, topic, receivedMs);
    // Every row repeats the message id, which the publisher may have chosen.
    if (decoded.docs.length * messageId.length > MOST_ROW_TEXT) throw new TooManyRows();
    return decoded;
  } catch (error) {
    const others = decoder.readable ? [] : [binaryDocument(payload)];
    return { docs: [], others, faults: [faultOf(error)] };
  }
}
