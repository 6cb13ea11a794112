import { adjustForClockStep } from "../../../platform/time/clock.ts";
import {
  type BorrowedMessage,
  type Message,
  NO_HEADERS,
  NO_PROPERTIES,
  type Offset,
  type QoS,
  type StoredRecord,
} from "../../record.ts";
import {
  headersText,
  parseHeaders,
  parseProperties,
  propertiesText,
} from "../columns/message_text.ts";
import type { MessageCell } from "../columns/message_fields.ts";

/**
 * A batch of messages, serialized for transfer between the event loop and a worker thread. All text
 * is in one string, and all numbers and payloads are in one buffer. A structured clone of 256
 * message objects would cost the event loop three times as much.
 *
 * ```
 * Field    Part       Contents for each message
 * buffer   times      2 x BigInt64: receipt time, and the time when a QoS 2 publish began to wait
 *          numbers    12 x Int32: flags, caller-defined values and the length of each field
 *          payloads   the payload bytes
 * text                id, topic, headers, properties, bridge, publisher and sole recipient
 * ```
 */
export interface Pack {
  readonly rows: number;
  readonly text: string;
  readonly buffer: ArrayBuffer;
}

const NUMBERS = 12;
const TIMES = 2;
const FLAGS = 0, TAG = 1, EXTRA = 2, PAYLOAD = 3, SIZE = 4, ID = 5, TOPIC = 6;
const HEADERS = 7, PROPS = 8, BRIDGE = 9, CLIENT = 10, ONLY_FOR = 11;

const NO_BYTES = new Uint8Array(0);

const RETAIN = 1, QOS_SHIFT = 1, GROUP_COPY = 8;
const USER_FLAGS_SHIFT = 4;

function flagsOf(message: BorrowedMessage): number {
  return (message.retain ? RETAIN : 0) | message.qos << QOS_SHIFT |
    (message.groupCopy ? GROUP_COPY : 0);
}

/** Batches for the writer can contain only MQTT messages, so a dummy carries other data. */
export function carrier(
  messageId: string,
  topic: string,
  payload: Uint8Array,
  timestamp = 0n,
  clientId = "",
  onlyFor = "",
): Message {
  return {
    messageId,
    topic,
    timestamp,
    headers: NO_HEADERS,
    properties: NO_PROPERTIES,
    payload,
    retain: false,
    bridge: "",
    clientId,
    qos: 0,
    groupCopy: false,
    onlyFor,
  };
}

/** Serializes messages into one batch for another thread. It can be reused for the next batch. */
export class Packer {
  #messages: BorrowedMessage[] = [];
  /** Four numbers for each message, in the order `kind`, `tag`, `extra`, `size`. */
  readonly #numbers: number[] = [];
  readonly #heldAt: bigint[] = [];
  #payloadBytes = 0;
  #client = "";
  /** The number of consecutive messages from the same client, counted across batches. */
  streak = 0;

  get rows(): number {
    return this.#messages.length;
  }

  /** `kind` (up to 27 bits), `tag` and `extra` (32 bits each) are the caller's to define. */
  add(
    message: BorrowedMessage,
    kind: number,
    tag: number,
    extra: number,
    size: number,
    heldAt: bigint,
  ): void {
    const row = this.#messages.push(message) - 1;
    const numbers = this.#numbers;
    this.streak = message.clientId === this.#client ? this.streak + 1 : 1;
    this.#client = message.clientId;
    numbers[row * 4] = kind;
    numbers[row * 4 + 1] = tag;
    numbers[row * 4 + 2] = extra;
    numbers[row * 4 + 3] = size;
    this.#heldAt[row] = heldAt;
    this.#payloadBytes += message.payload.byteLength;
  }

  /** Payloads are copied, so their buffers can be reused afterwards. */
  finish(): Pack {
    const messages = this.#messages;
    const given = this.#numbers;
    const rows = messages.length;
    const buffer = new ArrayBuffer(rows * (8 * TIMES + 4 * NUMBERS) + this.#payloadBytes);
    const times = new BigInt64Array(buffer, 0, rows * TIMES);
    const numbers = new Int32Array(buffer, rows * 8 * TIMES, rows * NUMBERS);
    const payloads = new Uint8Array(buffer, rows * (8 * TIMES + 4 * NUMBERS));
    let text = "";
    let end = 0;
    for (let row = 0, at = 0; row < rows; row++, at += NUMBERS) {
      const message = messages[row];
      const { payload } = message;
      const headers = headersText(message.headers);
      const props = propertiesText(message.properties);
      times[row * TIMES] = adjustForClockStep(message.timestamp);
      const heldAt = this.#heldAt[row];
      if (heldAt !== 0n) times[row * TIMES + 1] = adjustForClockStep(heldAt);
      numbers[at + FLAGS] = flagsOf(message) | given[row * 4] << USER_FLAGS_SHIFT;
      numbers[at + TAG] = given[row * 4 + 1];
      numbers[at + EXTRA] = given[row * 4 + 2];
      numbers[at + SIZE] = given[row * 4 + 3];
      numbers[at + PAYLOAD] = payload.byteLength;
      numbers[at + ID] = message.messageId.length;
      numbers[at + TOPIC] = message.topic.length;
      numbers[at + HEADERS] = headers.length;
      numbers[at + PROPS] = props.length;
      numbers[at + BRIDGE] = message.bridge.length;
      numbers[at + CLIENT] = message.clientId.length;
      numbers[at + ONLY_FOR] = message.onlyFor.length;
      text += message.messageId + message.topic + headers + props + message.bridge +
        message.clientId + message.onlyFor;
      payloads.set(payload, end);
      end += payload.byteLength;
    }
    this.#messages = [];
    this.#payloadBytes = 0;
    return { rows, text, buffer };
  }
}

export type RowFields = Omit<
  Unpacker,
  "rows" | "rewind" | "next" | "message" | "retain" | "qos" | "groupCopy"
>;

/** The public fields hold the values of the current message. */
export class Unpacker implements Record<keyof Message, MessageCell> {
  kind = 0;
  flags = 0;
  tag = 0;
  extra = 0;
  size = 0;
  timestamp = 0n;
  messageId = "";
  topic = "";
  /** JSON text. This and the following texts use null for "empty", as the database columns do. */
  headers: string | null = null;
  properties: string | null = null;
  bridge: string | null = null;
  clientId: string | null = null;
  onlyFor: string | null = null;
  payload: Uint8Array = NO_BYTES;

  readonly rows: number;
  #text: string;
  #times: BigInt64Array;
  #numbers: Int32Array;
  #payloads: Uint8Array;
  #row = -1;
  #textAt = 0;
  #payloadAt = 0;

  constructor(pack: Pack) {
    const { rows, text, buffer } = pack;
    this.rows = rows;
    this.#text = text;
    this.#times = new BigInt64Array(buffer, 0, rows * TIMES);
    this.#numbers = new Int32Array(buffer, rows * 8 * TIMES, rows * NUMBERS);
    this.#payloads = new Uint8Array(buffer, rows * (8 * TIMES + 4 * NUMBERS));
  }

  rewind(): void {
    this.#row = -1;
    this.#textAt = 0;
    this.#payloadAt = 0;
  }

  next(): boolean {
    const row = ++this.#row;
    if (row >= this.rows) return false;
    const numbers = this.#numbers;
    const at = row * NUMBERS;
    this.flags = numbers[at + FLAGS];
    this.kind = this.flags >> USER_FLAGS_SHIFT;
    this.tag = numbers[at + TAG];
    this.extra = numbers[at + EXTRA];
    this.size = numbers[at + SIZE];
    this.timestamp = this.#times[row * TIMES];
    this.messageId = this.#take(numbers[at + ID]);
    this.topic = this.#take(numbers[at + TOPIC]);
    this.headers = this.#takeOrNull(numbers[at + HEADERS]);
    this.properties = this.#takeOrNull(numbers[at + PROPS]);
    this.bridge = this.#takeOrNull(numbers[at + BRIDGE]);
    this.clientId = this.#takeOrNull(numbers[at + CLIENT]);
    this.onlyFor = this.#takeOrNull(numbers[at + ONLY_FOR]);
    const start = this.#payloadAt;
    this.#payloadAt = start + numbers[at + PAYLOAD];
    this.payload = this.#payloads.subarray(start, this.#payloadAt);
    return true;
  }

  get heldAt(): bigint {
    return this.#times[this.#row * TIMES + 1];
  }
  get retain(): number {
    return this.flags & RETAIN;
  }
  get qos(): number {
    return this.flags >> QOS_SHIFT & 3;
  }
  get groupCopy(): number {
    return this.flags & GROUP_COPY ? 1 : 0;
  }

  /** The payload is not copied, but shares the buffer of the serialized batch. */
  message(): Message {
    const { flags } = this;
    return {
      messageId: this.messageId,
      topic: this.topic,
      timestamp: this.timestamp,
      headers: parseHeaders(this.headers ?? ""),
      properties: parseProperties(this.properties ?? ""),
      payload: this.payload,
      retain: (flags & RETAIN) !== 0,
      bridge: this.bridge ?? "",
      clientId: this.clientId ?? "",
      qos: (flags >> QOS_SHIFT & 3) as QoS,
      groupCopy: (flags & GROUP_COPY) !== 0,
      onlyFor: this.onlyFor ?? "",
    };
  }

  #take(length: number): string {
    const start = this.#textAt;
    return this.#text.substring(start, this.#textAt = start + length);
  }

  #takeOrNull(length: number): string | null {
    return length === 0 ? null : this.#take(length);
  }
}

export interface PackedRow extends RowFields {
  /** The index of this row in its batch of publishes. */
  readonly place: number;
}

/** Copies the current row, so that it outlasts the next call of `next`. */
export function copyOfRow(row: Unpacker, place: number, kind: number): PackedRow {
  return {
    place,
    kind,
    flags: row.flags,
    tag: row.tag,
    extra: row.extra,
    size: row.size,
    timestamp: row.timestamp,
    heldAt: row.heldAt,
    messageId: row.messageId,
    topic: row.topic,
    headers: row.headers,
    properties: row.properties,
    bridge: row.bridge,
    clientId: row.clientId,
    onlyFor: row.onlyFor,
    payload: row.payload,
  };
}

/**
 * Returns what SQLite binds for a value, a job or a hold. The cells of `COMMON_FIELDS` come first,
 * except for the topic, which is part of a value's key. Extending the array later would slow an
 * update by 3%.
 * @param first this and `second` are for the columns that differ by table
 */
export function boundCells(
  row: Unpacker,
  first: MessageCell,
  second: MessageCell,
  checksum: number | null,
  channel: string,
): MessageCell[] {
  return [
    row.messageId,
    row.timestamp,
    row.headers,
    row.properties,
    row.payload,
    row.retain,
    row.qos,
    row.bridge,
    row.clientId,
    first,
    second,
    checksum,
    channel,
    row.topic,
  ];
}

/**
 * Payloads of this size or more are left out when a batch of messages is read. Each such payload is
 * then read separately, unless it is already in memory.
 */
export const LARGE_PAYLOAD_BYTES = 32 * 1024;

export const PAGE_PAYLOAD_SQLITE =
  `iif(length(payload) < ${LARGE_PAYLOAD_BYTES}, payload, length(payload))`;

/** An offset, and what `messageColumns` selects. */
export type MessageRow = [
  offset: Offset,
  topic: string,
  messageId: string,
  timeHigh: number,
  timeLow: number,
  headers: string | null,
  props: string | null,
  // A payload that is left out is its length in SQLite, and null in PostgreSQL.
  payload: Uint8Array | number | null,
  flags: number,
  bridge: string | null,
  client: string | null,
  onlyFor: string | null,
  ...rest: unknown[],
];

export const TOPIC_COLUMN = 1;
export const PAYLOAD_COLUMN = 7;

export function payloadLength(row: MessageRow): number {
  const payload = row[PAYLOAD_COLUMN]!;
  return typeof payload === "number" ? payload : payload.byteLength;
}

export interface RecordPack extends Pack {
  readonly offsets: Float64Array;
  /** The positions of the messages whose payload was too large, or undefined if there are none. */
  readonly leftOut?: readonly number[];
}

export function packRows(rows: readonly MessageRow[]): RecordPack {
  const count = rows.length;
  let payloadBytes = 0;
  for (const row of rows) if (row[7] instanceof Uint8Array) payloadBytes += row[7].byteLength;
  let leftOut: number[] | undefined;
  const buffer = new ArrayBuffer(count * (8 * TIMES + 4 * NUMBERS) + payloadBytes);
  const halves = new Int32Array(buffer, 0, count * TIMES * 2);
  const numbers = new Int32Array(buffer, count * 8 * TIMES, count * NUMBERS);
  const payloads = new Uint8Array(buffer, count * (8 * TIMES + 4 * NUMBERS));
  const offsets = new Float64Array(count);
  let text = "";
  let end = 0;
  for (let i = 0, at = 0; i < count; i++, at += NUMBERS) {
    const [offset, topic, id, high, low, headers, props, payload, flags, bridge, client, onlyFor] =
      rows[i];
    offsets[i] = offset;
    halves[i * TIMES * 2] = low;
    halves[i * TIMES * 2 + 1] = high;
    numbers[at + FLAGS] = flags;
    numbers[at + ID] = id.length;
    numbers[at + TOPIC] = topic.length;
    text += id + topic;
    if (headers !== null) {
      numbers[at + HEADERS] = headers.length;
      text += headers;
    }
    if (props !== null) {
      numbers[at + PROPS] = props.length;
      text += props;
    }
    if (bridge !== null) {
      numbers[at + BRIDGE] = bridge.length;
      text += bridge;
    }
    if (client !== null) {
      numbers[at + CLIENT] = client.length;
      text += client;
    }
    if (onlyFor !== null) {
      numbers[at + ONLY_FOR] = onlyFor.length;
      text += onlyFor;
    }
    if (payload instanceof Uint8Array) {
      numbers[at + PAYLOAD] = payload.byteLength;
      payloads.set(payload, end);
      end += payload.byteLength;
    } else (leftOut ??= []).push(i);
  }
  return { rows: count, text, buffer, offsets, leftOut };
}

/** @throws SyntaxError if the stored JSON of headers or properties is damaged */
export function unpackRecords(pack: RecordPack): StoredRecord[] {
  const records = new Array<StoredRecord>(pack.rows);
  const row = new Unpacker(pack);
  for (let i = 0; row.next(); i++) {
    records[i] = { offset: pack.offsets[i], message: row.message() };
  }
  return records;
}
