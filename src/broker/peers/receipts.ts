/**
 * Remembers across a kill which bridged messages are stored, so that a resent one is dropped.
 *
 * A record of an `append` channel proves that by itself. A job is deleted when it is done, and a
 * table cannot be searched by id. Such a message gets a receipt in the same transaction, in each
 * provider that it is written to. If only some providers have it, a resend fills the others.
 */
import { untilItWorks } from "../../platform/async/retry.ts";
import { errorText } from "../../platform/log/log.ts";
import type { AppendStore, Provider } from "../../storage/contract.ts";
import { newestRecords } from "../../storage/paging/newest_records.ts";
import { RECEIPTS, retainedText } from "../../storage/notes/rows.ts";
import { type BorrowedMessage, type Offset, recordSize } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { Destination } from "../destination.ts";
import type { Copies } from "../publishing/copies.ts";
import type { OptionalSpace } from "../publishing/optional_space.ts";

const MOST_RECEIPTS = 32_768;
/** The size of a receipt with a generated id, as a store counts it and as a database needs it. */
const COUNTED_BYTES = 46;
const STORED_BYTES = 128;

interface ReceiptLog {
  readonly store: AppendStore;
  readonly room: OptionalSpace;
  readonly mostBytes: number;
  trimming: boolean;
}

export class Receipts {
  readonly #logs = new Map<Provider, ReceiptLog>();
  /** The offsets of the receipts that were found at the start, by provider and key. */
  readonly #restored = new Map<string, ReadonlyMap<string, Offset>>();
  /** The providers that have a message which other providers still lack, by the message's key. */
  readonly #partial = new Map<string, Provider[]>();

  /** @param rooms one for each provider */
  constructor(
    private readonly rooms: readonly OptionalSpace[],
    private readonly context: Context,
  ) {}

  /** A storage failure is logged, and the next call tries again. */
  readonly start = untilItWorks(() => this.#open(), (error) => this.#failed(error));

  async #open(): Promise<void> {
    const logs = new Map<Provider, ReceiptLog>();
    const spread = new Map<string, { homes: Provider[]; count: number; at: bigint }>();
    /** Before this time a provider may lack a receipt only because it has trimmed it. */
    const trimmedUpTo = new Map<Provider, bigint>();
    for (const room of this.rooms) {
      const { provider } = room;
      await provider.addStores([{ channel: RECEIPTS, kind: "append" }]);
      const store = provider.append(RECEIPTS);
      const most = Math.min(MOST_RECEIPTS, Math.floor(room.reserve / STORED_BYTES));
      const restored = new Map<string, Offset>();
      this.#restored.set(provider.name, restored);
      logs.set(provider, { store, room, mostBytes: most * COUNTED_BYTES, trimming: false });
      let oldest: bigint | undefined;
      for await (const { offset, message } of newestRecords([store], 2 * MOST_RECEIPTS, Infinity)) {
        const { messageId: key, payload: [count], timestamp: at } = message;
        if (oldest === undefined || at < oldest) oldest = at;
        restored.set(key, Math.max(offset, restored.get(key) ?? 0));
        if (count > 1) spread.getOrInsert(key, { homes: [], count, at }).homes.push(provider);
      }
      if (store.floor() > 1 && oldest !== undefined) trimmedUpTo.set(provider, oldest);
    }
    for (const [key, { homes, count, at }] of spread) {
      if (homes.length >= count) continue;
      const trimmed = trimmedUpTo.entries().some(([other, upTo]) =>
        at <= upTo && !homes.includes(other)
      );
      if (!trimmed) this.#partial.set(key, homes);
    }
    for (const [provider, log] of logs) this.#logs.set(provider, log);
  }

  /** @param since the `ends` of some moment, to count only the receipts after it */
  has(key: string, since?: Readonly<Record<string, Offset>>): boolean {
    for (const [provider, offsets] of this.#restored) {
      if ((offsets.get(key) ?? -1) >= (since?.[provider] ?? 0)) return true;
    }
    return false;
  }

  /** The offset of the next receipt, by the name of each provider that has any. */
  get ends(): Record<string, Offset> {
    const used = [...this.#logs].filter(([, { store }]) => store.bytes() > 0);
    return Object.fromEntries(used.map(([{ name }, { store }]) => [name, store.next()]));
  }

  /** Returns the providers that have the message, if others still lack it. */
  partlyIn(key: string): readonly Provider[] | undefined {
    return this.#partial.size === 0 ? undefined : this.#partial.get(key);
  }

  /**
   * Returns the copies of a bridged message with its receipts added. Copies that an earlier attempt
   * has stored are left out.
   * @param others the providers of the retained value and of the sessions' copy, if there are such
   * @param sessions the provider of the sessions, if one of them must get the message exactly once
   * @param done the providers that already have the message
   */
  around(
    key: string,
    message: BorrowedMessage,
    channel: Destination | undefined,
    copies: readonly Copies[],
    others: readonly Provider[] = [],
    sessions?: Provider,
    done = this.partlyIn(key) ?? [],
  ): readonly Copies[] {
    const needed = copies.filter(({ rows, unstored }) => unstored === undefined && rows.length > 0);
    // A value is replaced by its repeat, so it needs no receipt.
    const adding = needed.filter(({ rows }) => rows.some(({ kind }) => kind !== "set"));
    const homes = new Set(adding.map(({ provider }) => provider));
    if (sessions !== undefined && this.#logs.get(sessions)?.room.excess === 0) homes.add(sessions);
    if (channel?.kind === "queue" || (channel && homes.size > 0)) homes.add(channel.provider);
    if (homes.size === 0 || (homes.size === 1 && channel?.kind === "append")) return copies;
    const skipped = adding.filter(({ provider }) => done.includes(provider));
    for (const each of skipped) if (!each.permanent) each.refused(false);
    const all = copies.filter((each) => !skipped.includes(each));
    // A provider without a receipt may always lack the message, so a resend is written there again.
    const unproved = [...others, ...needed.map(({ provider }) => provider)]
      .some((provider) => !homes.has(provider));
    const receipt = {
      ...retainedText("r", "", message.timestamp),
      messageId: key,
      payload: Uint8Array.of(homes.size + (unproved ? 1 : 0)),
    };
    for (const home of homes) {
      const log = this.#logs.get(home);
      if (log === undefined || done.includes(home)) continue;
      const lasts = home !== sessions &&
        adding.every(({ provider, permanent }) => provider !== home || permanent);
      all.push(this.#copiesOf(log, receipt, lasts));
    }
    return all;
  }

  /** @param lasts true if what the provider has stored stays there when the publish is refused */
  #copiesOf(log: ReceiptLog, message: BorrowedMessage, lasts: boolean): Copies {
    const { store, room: { provider } } = log;
    const key = message.messageId;
    const row = { kind: "append", store, message, offset: 0 } as const;
    return {
      provider,
      incidental: true,
      rows: [row],
      bytes: recordSize(message),
      accepted: () => {
        this.#partial.delete(key);
        this.#trim(log);
      },
      refused: (written) => {
        if (!written) return;
        if (!lasts) return void store.erase([row.offset]).catch((error) => this.#failed(error));
        if (this.#partial.size < MOST_RECEIPTS) this.#partial.getOrInsert(key, []).push(provider);
      },
    };
  }

  #trim(log: ReceiptLog): void {
    if (log.trimming || log.store.bytes() <= log.mostBytes * 9 / 8) return;
    log.trimming = true;
    log.store.trim(0n, log.mostBytes).catch((error) => this.#failed(error))
      .finally(() => log.trimming = false);
  }

  #failed(error: unknown): void {
    const fields = { error: errorText(error) };
    this.context.log.warn("a bridge cannot check for repeated messages", fields);
  }
}
