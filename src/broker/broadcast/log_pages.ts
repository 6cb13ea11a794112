import { errorText } from "../../platform/log.ts";
import { logAndRetry } from "../../platform/retry.ts";
import type { Message, Offset, StoredRecord } from "../../storage/record.ts";
import type { BroadcastLog } from "./log.ts";

/**
 * The maximum number of stored messages that are read at once for a session or shared subscription
 * that is catching up.
 */
const READ_RECORDS = 64;
const READ_BYTES = 256 * 1024;

/**
 * Fetches stored messages for one session or shared subscription, in offset order. It checks two
 * caches first: the newest messages, and the page that it read last. On a cache miss, it reads a
 * new page from storage and then calls the `ready` callback.
 */
export class LogPages {
  #page: readonly StoredRecord[] = [];
  #at = 0;
  /**
   * The start of the offset range that the cached page of messages covers. If an offset in this
   * range is missing from the page, its message was deleted.
   */
  #from: Offset = 0;
  #to: Offset = 0;
  #reading = false;
  #closed = false;

  /**
   * `label` names the reader in log lines. `ready` is called when a page of messages has been read
   * from storage.
   */
  constructor(
    private readonly broadcastLog: BroadcastLog,
    private readonly label: string,
    private readonly ready: () => void,
  ) {}

  /** True while a page is being read from the store. */
  get reading(): boolean {
    return this.#reading;
  }

  /**
   * Returns the stored message at `offset`, or "gone" if it was deleted to free space. If the
   * message is not cached, starts a read and returns undefined. The caller tries again after the
   * `ready` callback.
   */
  at(offset: Offset): Message | "gone" | undefined {
    const record = this.broadcastLog.tail.at(offset);
    if (record !== undefined) return record.message;
    if (offset >= this.#from && offset < this.#to) {
      if (this.#at > 0 && this.#page[this.#at - 1].offset >= offset) this.#at = 0;
      while (this.#at < this.#page.length && this.#page[this.#at].offset < offset) this.#at++;
      const found = this.#page[this.#at];
      return found?.offset === offset ? found.message : "gone";
    }
    this.#read(offset);
    return undefined;
  }

  #read(offset: Offset): void {
    if (this.#reading) return;
    this.#reading = true;
    const end = this.broadcastLog.store.next();
    this.broadcastLog.store.readFrom(offset, READ_RECORDS, READ_BYTES).then((window) => {
      this.#reading = false;
      if (this.#closed) return;
      const records = window.belowFloor ? [] : window.records;
      this.#page = records;
      this.#at = 0;
      this.#from = offset;
      if (window.belowFloor) this.#to = Math.max(window.floor, offset + 1);
      else this.#to = records.length > 0 ? records[records.length - 1].offset + 1 : end;
      this.ready();
    }, (error) => {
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
    this.#page = [];
    this.#at = 0;
    this.#from = 0;
    this.#to = 0;
  }

  close(): void {
    this.#closed = true;
    this.clear();
  }
}
