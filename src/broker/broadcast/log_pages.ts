import { errorText } from "../../platform/log.ts";
import { logAndRetry } from "../../platform/retry.ts";
import type { Message, Offset, StoredRecord } from "../../storage/record.ts";
import type { BroadcastLog } from "./log.ts";

/**
 * The maximum number of records in one storage read for a reader that is behind. `READ_BYTES`
 * limits their total size.
 */
const READ_RECORDS = 64;
const READ_BYTES = 256 * 1024;

/**
 * Fetches broadcast log messages for one reader, in ascending order. It looks first in the cache of
 * the newest messages and then in the page that it last read. Otherwise it reads a new page and
 * calls `ready` when that has arrived.
 */
export class LogPages {
  #page: readonly StoredRecord[] = [];
  #at = 0;
  /**
   * `#from` and `#to` (exclusive) give the offset range that the page covers. An offset in this
   * range that has no record in the page was deleted.
   */
  #from: Offset = 0;
  #to: Offset = 0;
  #reading = false;
  #closed = false;

  /** `label` names the reader in log lines. */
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
   * Returns the message at `offset`, or "gone" if it was evicted to free space. Returns undefined
   * if it must be read first, and `ready` is called when the read has finished.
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
