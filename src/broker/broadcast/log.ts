import { errorText } from "../../platform/log.ts";
import type { AppendStore, SessionStore } from "../../storage/contract.ts";
import { type Message, type Offset, recordSize } from "../../storage/record.ts";
import { Tail } from "../tail.ts";
import type { Context } from "../context.ts";
import type { Owed } from "./owed.ts";
import { Watermark } from "./watermark.ts";
import type { Flushable } from "../drain.ts";

/** A full log is said this often at most. */
const NO_ROOM_SAID_MS = 10_000;

/** Delivered messages are removed together, at the latest when this many wait. */
const RELEASE_BATCH = 500;

/** Somebody a log message is owed to: a durable session, or a shared group. */
export interface Debt {
  /** One more message is owed. All who are owed it share what says so: there may be very many. */
  owe(owed: Owed): void;
  /** A message would have been owed, and the log had no room for it. */
  lost(): void;
}

/**
 * The broadcast log: one record for each message that durable sessions are owed, however many they are.
 * Keeps count of who still owes what, and removes what nobody does.
 */
export class BroadcastLog implements Flushable {
  readonly label = "removals from the broadcast log";
  readonly tail = new Tail();
  readonly #reported: Watermark;
  readonly #owers = new Map<Offset, number>();
  #released: Offset[] = [];
  #noRoom = { messages: 0, deliveries: 0, saidAt: -Infinity };

  constructor(
    readonly store: AppendStore,
    readonly sessions: SessionStore,
    readonly context: Context,
  ) {
    this.#reported = new Watermark(store.next());
    store.onEviction((offsets) => this.#evicted(offsets));
  }

  /**
   * The lowest offset that may still be owed to somebody who is not known yet: what was committed and
   * not reported. A cursor never stands above it.
   */
  get end(): Offset {
    return this.#reported.next;
  }

  /** Messages that somebody is owed. */
  get owed(): number {
    return this.#owers.size;
  }

  /** A committed log record: kept in hand, and owed to each of `debts`. */
  recorded(offset: Offset, message: Message, debts: readonly Debt[]): void {
    this.tail.push(offset, message);
    this.#reported.report(offset);
    if (debts.length === 0) return this.#release(offset);
    const owed = { offset, bytes: recordSize(message) };
    this.#owers.set(offset, debts.length);
    for (const debt of debts) debt.owe(owed);
  }

  /** A message found no room, and the log nothing to give: it is kept for nobody. */
  noRoom(debts: readonly Debt[]): void {
    for (const debt of debts) debt.lost();
    this.#warnOfNoRoom(1, debts.length);
  }

  /**
   * Counts at once what a full provider has removed. A session or a group notices only when it gets to
   * the message, and never if the broker restarts before that.
   */
  #evicted(offsets: readonly Offset[]): void {
    const owed = offsets.flatMap((offset) => this.#owers.get(offset) ?? []);
    if (owed.length === 0) return;
    const deliveries = owed.reduce((sum, owers) => sum + owers);
    this.context.counters.deliveriesEvicted += deliveries;
    this.#warnOfNoRoom(owed.length, deliveries);
  }

  #warnOfNoRoom(messages: number, deliveries: number): void {
    const said = this.#noRoom;
    said.messages += messages;
    said.deliveries += deliveries;
    const now = this.context.clock.monotonic();
    if (now - said.saidAt < NO_ROOM_SAID_MS) return;
    said.saidAt = now;
    this.context.log.warn(
      "the session store is full: broadcasts are not kept for sessions and shared groups",
      {
        messages: said.messages,
        deliveries: said.deliveries,
        remedy: "a larger max_bytes of its provider, or a shorter limits.max_session_expiry",
      },
    );
  }

  /** At the start: `offset` is owed by `owers` sessions and groups. */
  restore(offset: Offset, owers: number): void {
    if (owers === 0) this.#release(offset);
    else this.#owers.set(offset, owers);
  }

  /** One session or group less owes `offset`. */
  settle(offset: Offset): void {
    const owers = this.#owers.get(offset);
    if (owers === undefined) return;
    if (owers > 1) this.#owers.set(offset, owers - 1);
    else {
      this.#owers.delete(offset);
      this.#release(offset);
    }
  }

  #release(offset: Offset): void {
    this.#released.push(offset);
    if (this.#released.length % RELEASE_BATCH === 0) void this.flush();
    else this.context.drain.add(this);
  }

  get dirty(): boolean {
    return this.#released.length > 0;
  }

  /** Removes what nobody owes any more. A refused removal is tried again with the next one. */
  async flush(): Promise<void> {
    if (this.#released.length === 0) return;
    const offsets = this.#released.sort((a, b) => a - b);
    this.#released = [];
    try {
      await this.store.removeMany(offsets);
    } catch (error) {
      this.context.log.error("cannot remove delivered messages from the broadcast log", {
        messages: offsets.length,
        error: errorText(error),
      });
      this.#released = offsets.concat(this.#released);
      this.context.drain.add(this);
    }
  }
}
