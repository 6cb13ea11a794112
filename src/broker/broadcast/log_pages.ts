import { StorageClosed } from "../../storage/contract.ts";
import { errorText } from "../../platform/log/log.ts";
import { logAndRetry } from "../../platform/async/retry.ts";
import type { Message, Offset } from "../../storage/record.ts";
import { payloadOffsetOf, withPayload } from "../../storage/logs/shared_payload.ts";
import { readAhead, type ReadPage } from "../read_ahead.ts";
import type { BroadcastLog } from "./log.ts";

const READ_RECORDS = 64;
const READ_BYTES = 256 * 1024;

/**
 * Fetches stored messages for one session or shared subscription, in offset order. It checks two
 * caches first: the newest messages, and the page that it read last. On a cache miss, it reads a
 * new page from storage and then calls the `ready` callback.
 */
export class LogPages {
  /** A gap in its offsets means that a message was deleted. */
  #page: ReadPage | undefined;
  #at = 0;
  /** The last shared payload that was read. `bytes` is undefined if it was deleted. */
  #payload: { readonly offset: Offset; readonly bytes: Uint8Array | undefined } | undefined;
  #reading = false;
  #closed = false;

  constructor(
    private readonly broadcastLog: BroadcastLog,
    private readonly label: string,
    private readonly ready: () => void,
  ) {}

  /**
   * Returns the stored message at `offset`, or "gone" if it was deleted to free space. If the
   * message is not cached, starts a read and returns undefined. The caller tries again after the
   * `ready` callback.
   */
  at(offset: Offset): Message | "gone" | undefined {
    const message = this.broadcastLog.tail.at(offset)?.message ?? this.#inPage(offset);
    if (typeof message !== "object") return message;
    const named = payloadOffsetOf(message);
    if (named === undefined) return message;
    const payload = this.#sharedPayload(named);
    return typeof payload === "object" ? withPayload(message, payload) : payload;
  }

  /**
   * Yields the messages at `offsets`, up to the first that is not in memory. It reads nothing, so a
   * large payload may be missing.
   */
  *upcoming(offsets: Iterable<Offset>): Generator<Message> {
    for (const offset of offsets) {
      const record = this.broadcastLog.tail.at(offset) ??
        this.#page?.records.find((each) => each.offset === offset);
      if (record === undefined) return;
      yield record.message;
    }
  }

  #inPage(offset: Offset): Message | "gone" | undefined {
    const page = this.#page;
    if (page === undefined || offset < page.from || offset >= (page.floor ?? page.end)) {
      return this.#read(() => this.#readPage(offset));
    }
    const { records } = page;
    if (this.#at > 0 && records[this.#at - 1].offset >= offset) this.#at = 0;
    while (this.#at < records.length && records[this.#at].offset < offset) this.#at++;
    const found = records[this.#at];
    return found?.offset === offset ? found.message : "gone";
  }

  async #readPage(from: Offset): Promise<void> {
    const { store } = this.broadcastLog;
    this.clear();
    this.#page = await readAhead.take({
      store,
      from,
      filters: undefined,
      records: READ_RECORDS,
      bytes: READ_BYTES,
    });
  }

  #sharedPayload(offset: Offset): Uint8Array | "gone" | undefined {
    const { payloads } = this.broadcastLog;
    const read = this.#payload;
    this.#payload = undefined;
    if (read?.offset === offset) return read.bytes ?? "gone";
    return payloads.find(offset) ?? this.#read(async () => {
      this.#payload = { offset, bytes: await payloads.read(offset) };
    });
  }

  #read(read: () => Promise<void>): undefined {
    if (this.#reading) return;
    this.#reading = true;
    read().then(() => {
      this.#reading = false;
      if (this.#closed) this.clear();
      else this.ready();
    }, (error) => {
      if (error instanceof StorageClosed) return;
      this.#reading = false;
      const { context } = this.broadcastLog;
      logAndRetry(
        "cannot read the broadcast log",
        {
          reader: this.label,
          error: errorText(error),
        },
        context,
        () => {
          if (!this.#closed) this.ready();
        },
      );
    });
  }

  /** Frees the cached page. Call it when the reader pauses for a while. */
  clear(): void {
    if (this.#page !== undefined) readAhead.release(this.#page);
    this.#page = this.#payload = undefined;
    this.#at = 0;
  }

  close(): void {
    this.#closed = true;
    this.clear();
  }
}
