/** Chooses the records of a file that are to be stored, and groups them into transactions. */
import { Buffer } from "node:buffer";
import type { ChannelConfiguration } from "../../config/configuration.ts";
import { randomIds } from "../../platform/ids.ts";
import {
  fromMilliseconds,
  systemClock as clock,
  toMilliseconds,
} from "../../platform/time/clock.ts";
import { type Message, type Offset, recordSize } from "../../storage/record.ts";
import { ImportStopped } from "../reading.ts";
import type { RecordFile } from "./file.ts";
import type { KnownLines } from "./known_lines.ts";
import { ImportLedger, LineHashes, type LinesNote } from "./ledger.ts";
import type { ImportTarget } from "./target.ts";

const BATCH_LINES = 1_000;
const BATCH_BYTES = 1024 * 1024;

/** A store keeps a deletion only in place of a value. No reader sees this one. */
const REPLACED_PAYLOAD = new Uint8Array(1);

export interface ImportBatch {
  /** The records of the file that are stored. */
  readonly messages: readonly Message[];
  /** What is written for them. Each takes one offset. */
  readonly writes: readonly Message[];
  readonly note: LinesNote;
}

interface ComparedValue {
  readonly ms: number;
  readonly isDeleted: boolean;
  /** Set for a value that was there before this batch. */
  readonly message?: Message;
}

export class ImportBatches {
  /** The lines that were read, that an earlier import has stored, and whose values are not newer. */
  readonly counts = { read: 0, repeated: 0, outdated: 0 };
  readonly #ledger = new ImportLedger();
  readonly #ids = randomIds();
  /** The values of the batches that the target does not show. */
  readonly #unstored = new Map<string, ComparedValue>();
  #next: Offset;

  /** @param isStored true if the caller stores each batch before it takes the next */
  constructor(
    private readonly file: RecordFile,
    private readonly channel: ChannelConfiguration,
    private readonly target: ImportTarget,
    readonly known: KnownLines,
    private readonly isStored: boolean,
  ) {
    this.#next = target.next;
  }

  async *all(progress: (read: number) => void): AsyncGenerator<ImportBatch> {
    const { flags, fileHash } = this.known;
    const hashes = new LineHashes(this.channel.name, this.file.wholeHash);
    let messages: Message[] = [];
    let bytes = 0;
    for await (const piece of this.file.pieces()) {
      for (const line of piece) {
        const { message } = line;
        this.counts.read++;
        hashes.advance(line);
        if (flags[hashes.index]) {
          this.counts.repeated++;
          continue;
        }
        this.#ledger.add(hashes);
        messages.push(this.#completed(message));
        bytes += recordSize(message);
        if (messages.length < BATCH_LINES && bytes < BATCH_BYTES) continue;
        yield await this.#batchOf(messages);
        messages = [];
        bytes = 0;
      }
      progress(this.counts.read);
    }
    if (fileHash !== undefined && fileHash !== hashes.ofFile()) {
      throw new ImportStopped("it has changed during the import");
    }
    if (messages.length > 0) yield await this.#batchOf(messages);
  }

  /** A line that lacks an id or a time gets them as a publish would. */
  #completed(message: Message): Message {
    const { messageId, timestamp } = message;
    if (messageId !== "" && timestamp !== 0n) return message;
    const nowMs = toMilliseconds(clock.wall());
    return {
      ...message,
      messageId: messageId || this.#ids.messageId(nowMs),
      // Without the clock's epoch, this time cannot outrank the header of a dead letter.
      timestamp: timestamp || fromMilliseconds(nowMs),
    };
  }

  async #batchOf(read: readonly Message[]): Promise<ImportBatch> {
    const isLatest = this.channel.type === "latest";
    const chosen = isLatest ? await this.#newerValues(read) : { messages: read, writes: read };
    this.#next += chosen.writes.length;
    return { ...chosen, note: this.#ledger.note(this.#next, isLatest ? undefined : read.at(-1)) };
  }

  async #newerValues(read: readonly Message[]): Promise<Omit<ImportBatch, "note">> {
    const messages: Message[] = [];
    const writes: Message[] = [];
    if (this.isStored) this.#unstored.clear();
    let at = 0;
    for await (const values of this.target.values(read.map(({ topic }) => topic))) {
      for (const stored of values) {
        const message = read[at++];
        const value = comparedValue(message);
        const held = this.#unstored.get(message.topic) ??
          (stored && { ...comparedValue(stored), message: stored });
        if (held && (held.ms > value.ms || held.ms === value.ms && isSame(held.message, message))) {
          this.counts.outdated++;
          continue;
        }
        if (value.isDeleted && (held?.isDeleted ?? true)) {
          writes.push({ ...message, payload: REPLACED_PAYLOAD });
        }
        messages.push(message);
        writes.push(message);
        this.#unstored.set(message.topic, value);
      }
    }
    return { messages, writes };
  }
}

function comparedValue({ timestamp, payload }: Message): ComparedValue {
  return { ms: toMilliseconds(timestamp), isDeleted: payload.length === 0 };
}

function isSame(held: Message | undefined, { messageId, payload }: Message): boolean {
  return held?.messageId === messageId && Buffer.compare(held.payload, payload) === 0;
}
