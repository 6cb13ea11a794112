import type {
  AmqpChange,
  AmqpPosition,
  AmqpSettlement,
  StoredAmqpMessage,
} from "../../contract/amqp.ts";

/** The writes to the AMQP tables that are not part of a publish. */
export type AmqpWrite =
  | AmqpChange
  | { readonly change: "load" }
  | { readonly change: "settle"; readonly settlement: AmqpSettlement }
  | { readonly change: "clear"; readonly queue: number }
  | { readonly change: "probe"; readonly bytes: number };

export type AmqpRead =
  | { readonly look: "index"; readonly after: AmqpPosition; readonly max: number }
  | {
    readonly look: "messages";
    readonly queue: number;
    readonly seqs: readonly number[];
  }
  /**
   * Reads message bodies that several queues share. Each body is returned in the form of a message,
   * with the body's id as its sequence number.
   */
  | { readonly look: "bodies"; readonly ids: readonly number[] };

/** A write that frees space may use the reserved space of a full database. */
export function amqpWriteRelieves(write: AmqpWrite): boolean {
  switch (write.change) {
    case "settle":
    case "clear":
    case "delete-exchange":
    case "delete-queue":
    case "unbind":
      return true;
    default:
      return false;
  }
}

export interface AmqpMessagesAnswer {
  /**
   * Four numbers per message: the sequence number, the size of the properties, the size of
   * properties plus body, and the id of the shared body or 0.
   */
  readonly numbers: readonly number[];
  readonly addresses: readonly string[];
  /**
   * The field must be named `records`: the worker thread looks for that name to transfer the buffer
   * without copying it.
   */
  readonly records: { readonly buffer: ArrayBuffer };
}

export type AmqpMessageRow = [
  seq: number,
  exchange: string,
  rkey: string,
  props: Uint8Array,
  body: Uint8Array,
  bodyId: number | null,
  checksum?: number | null,
];

export function packMessages(taken: readonly AmqpMessageRow[]): AmqpMessagesAnswer {
  const bytes = taken.reduce((sum, row) => sum + row[3].length + row[4].length, 0);
  const buffer = new ArrayBuffer(bytes);
  const all = new Uint8Array(buffer);
  const numbers: number[] = [];
  const addresses: string[] = [];
  let at = 0;
  for (const [seq, exchange, rkey, props, body, bodyId] of taken) {
    all.set(props, at);
    all.set(body, at + props.length);
    at += props.length + body.length;
    numbers.push(seq, props.length, props.length + body.length, bodyId ?? 0);
    addresses.push(exchange, rkey);
  }
  return { numbers, addresses, records: { buffer } };
}

/** Their contents are not copied, but share the buffer of `answer`. */
export function unpackMessages(answer: AmqpMessagesAnswer): StoredAmqpMessage[] {
  const { numbers, addresses, records } = answer;
  const messages: StoredAmqpMessage[] = [];
  let at = 0;
  for (let i = 0, number = 0; number < numbers.length; i += 2, number += 4) {
    const size = numbers[number + 2];
    const message = {
      seq: numbers[number],
      exchange: addresses[i],
      routingKey: addresses[i + 1],
      content: new Uint8Array(records.buffer, at, size),
      propertyBytes: numbers[number + 1],
    };
    const bodyId = numbers[number + 3];
    messages.push(bodyId === 0 ? message : { ...message, bodyId });
    at += size;
  }
  return messages;
}
