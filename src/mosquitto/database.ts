/**
 * Reads the sessions of mosquitto.db, and builds an index of its messages. The messages themselves
 * stay in the file until they are needed.
 *
 * A chunk is a C structure followed by its strings. 64-bit numbers are in the byte order of the
 * machine that wrote them, which is assumed to be little-endian. All other numbers are big-endian.
 */
import type { Buffer } from "node:buffer";
import { bisect } from "../platform/collections/bisect.ts";
import type { StoredSubscription } from "../storage/contract.ts";
import type { QoS } from "../storage/record.ts";
import { DatabaseFile, pieces } from "./database_file.ts";
import { qosAt, type SavedMessage, savedMessage } from "./saved_message.ts";

const Chunk = { Message: 2, Delivery: 3, Retained: 4, Subscription: 5, Client: 6 } as const;

/** mosquitto's state codes for an outgoing QoS 2 message whose PUBLISH may have been sent. */
const SENT_STATES = [4, 5];
/** mosquitto's state codes for an outgoing QoS 2 message whose PUBREC has arrived. */
const RECEIVED_STATES = [6, 9];

/** Messages are numbered from 0, in the order in which mosquitto received them. */
export type MessageNumber = number;

/**
 * A message number, QoS and RETAIN flag, packed into one number because a database can have
 * millions of queued messages.
 */
export type Queued = number;

export function queued(message: MessageNumber, qos: QoS, retain: boolean): Queued {
  return message * 8 + qos * 2 + Number(retain);
}

export function unpack(entry: Queued): { message: MessageNumber; qos: QoS; retain: boolean } {
  return { message: Math.floor(entry / 8), qos: (entry % 8 >> 1) as QoS, retain: entry % 2 === 1 };
}

export interface OpenExchange {
  readonly entry: Queued;
  readonly packetId: number;
  /**
   * The step at which the QoS 2 exchange stopped:
   * - `sent`: mosquitto sent a PUBLISH, and waited for the client's PUBREC.
   * - `received`: mosquitto got the PUBREC, and waited for PUBCOMP.
   * - `unreleased`: the client published the message, and mosquitto waited for PUBREL.
   */
  readonly stage: "sent" | "received" | "unreleased";
}

export interface SavedSession {
  readonly clientId: string;
  readonly user: string;
  /** The port of the client's listener, or 0 if it is unknown. */
  readonly port: number;
  /** `expiry` is in seconds, `expiresAt` in seconds since 1970. Each is 0 if it was not stored. */
  readonly expiry: number;
  readonly expiresAt: number;
  readonly subscriptions: Omit<StoredSubscription, "logOffset">[];
  readonly waiting: Queued[];
  readonly exchanges: OpenExchange[];
}

export class SavedState implements Disposable {
  /** In the order of the file. */
  readonly retained: MessageNumber[] = [];
  readonly sessions = new Map<string, SavedSession>();
  /** The file positions of the damaged chunks that were skipped. */
  readonly skipped = new Set<number>();
  readonly #file: DatabaseFile;
  /** For each message, its mosquitto id and its position in the file. */
  #ids = new BigUint64Array(0);
  #positions = new Float64Array(0);

  /** Throws if the file is unreadable or in an unsupported format. */
  constructor(path: string) {
    this.#file = new DatabaseFile(path);
    try {
      this.#index();
      this.#each(Chunk.Client, (chunk) => this.#client(chunk));
      this.#each(Chunk.Subscription, (chunk) => this.#subscription(chunk));
      this.#each(Chunk.Delivery, (chunk) => this.#delivery(chunk));
      this.#each(Chunk.Retained, (chunk) => {
        const message = this.#numberOf(chunk);
        if (message !== undefined) this.retained.push(message);
      });
      this.retained.sort((a, b) => this.#positions[a] - this.#positions[b]);
    } catch (error) {
      this.#file[Symbol.dispose]();
      throw error;
    }
  }

  get messageCount(): number {
    return this.#ids.length;
  }

  /** The position after which nothing can be read, or undefined if the file is intact. */
  get damagedAt(): number | undefined {
    return this.#file.damagedAt;
  }

  /** Returns undefined if the message's chunk is damaged. */
  message(number: MessageNumber): SavedMessage | undefined {
    return this.#parsed(this.#positions[number], savedMessage);
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]();
  }

  /** Sorts the messages by id, which mosquitto assigns in ascending order. */
  #index(): void {
    const file = this.#file;
    const withId = () =>
      file.positions(Chunk.Message).filter((at) => this.#parsed(at, idOf, 8) !== undefined);
    const count = withId().reduce((sum) => sum + 1, 0);
    this.#ids = new BigUint64Array(count);
    this.#positions = new Float64Array(count);
    withId().forEach((at, i) => this.#ids[i] = idOf(file.chunk(at, 8)));
    this.#ids.sort();
    for (const at of withId()) this.#positions[this.#numberOf(file.chunk(at, 8))!] = at;
  }

  /**
   * Returns undefined if the file has no message with the id at the start of `chunk`. mosquitto
   * does not save $SYS messages, but may save references to them.
   */
  #numberOf(chunk: Buffer): MessageNumber | undefined {
    const id = idOf(chunk);
    const at = bisect(0, this.#ids.length, (i) => this.#ids[i] < id);
    return this.#ids[at] === id ? at : undefined;
  }

  #each(type: number, take: (chunk: Buffer) => void): void {
    for (const at of this.#file.positions(type)) this.#parsed(at, take);
  }

  #parsed<T>(at: number, parse: (chunk: Buffer) => T, most?: number): T | undefined {
    const chunk = this.#file.chunk(at, most);
    try {
      return parse(chunk);
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      this.skipped.add(at);
    }
  }

  #client(chunk: Buffer): void {
    const old = this.#file.version === 5;
    const [port, userBytes] = [16, 18].map((at) => old ? 0 : chunk.readUInt16BE(at));
    const [clientId, user] = lastTexts(chunk, chunk.readUInt16BE(14), userBytes);
    this.sessions.set(clientId, {
      clientId,
      user,
      port,
      expiry: chunk.readUInt32BE(8),
      expiresAt: Number(chunk.readBigInt64LE(0)),
      subscriptions: [],
      waiting: [],
      exchanges: [],
    });
  }

  #subscription(chunk: Buffer): void {
    const [clientId, filter] = lastTexts(chunk, chunk.readUInt16BE(4), chunk.readUInt16BE(6));
    this.sessions.get(clientId)?.subscriptions.push({
      filter,
      qos: qosAt(chunk, 8),
      noLocal: (chunk[9] & 4) !== 0,
      retainAsPublished: (chunk[9] & 8) !== 0,
      retainHandling: 0,
      identifier: chunk.readUInt32BE(0) || undefined,
    });
  }

  #delivery(chunk: Buffer): void {
    const [clientId] = pieces(chunk, 16, [chunk.readUInt16BE(10)]);
    const [state, retainAndDup, outbound] = chunk.subarray(13, 16);
    const session = this.sessions.get(`${clientId}`);
    const message = this.#numberOf(chunk);
    if (session === undefined || message === undefined) return;
    const entry = queued(message, qosAt(chunk, 12), retainAndDup >> 4 !== 0);
    const stage = !outbound
      ? "unreleased"
      : RECEIVED_STATES.includes(state)
      ? "received"
      : SENT_STATES.includes(state)
      ? "sent"
      : undefined;
    const packetId = chunk.readUInt16BE(8);
    if (stage === undefined) session.waiting.push(entry);
    else if (packetId === 0) throw new RangeError("a packet identifier is 0");
    else session.exchanges.push({ entry, packetId, stage });
  }
}

function idOf(chunk: Buffer): bigint {
  return chunk.readBigUInt64LE(0);
}

/**
 * The strings are located from the end of the record, because the size of the data before them
 * depends on the processor.
 */
function lastTexts(chunk: Buffer, first: number, second: number): string[] {
  return pieces(chunk, chunk.length - first - second, [first, second]).map(String);
}
