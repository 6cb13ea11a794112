/**
 * Delays the deletion of the retained messages whose topics a channel has claimed. They stay in the
 * retained store, where readers pass over them, so they are back as soon as the channel is gone. So
 * do those that a `latest` channel has copied, but they are no problem, since nothing is lost with them.
 */
import { Serial } from "../../platform/async/serial.ts";
import { memory } from "../../platform/memory/account.ts";
import { counted } from "../../platform/text/counted.ts";
import {
  bytesOfValue,
  type Provider,
  RETAINED,
  StorageFailure,
  type ValueStamp,
} from "../../storage/contract.ts";
import { CLAIMED_RETAINED } from "../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { retainedText, storeRows } from "../../storage/notes/rows.ts";
import { type BorrowedMessage, type Offset, recordSize } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { Destination } from "../destination.ts";
import type { Copies } from "./copies.ts";
import { logDropped, settleClaims } from "./retained_moves.ts";
import type { Routes } from "../routes.ts";
import { type DelayedDeletions, DELETION_DELAY_MS } from "../deletions/delayed_deletions.ts";
import { StoredWaits } from "../deletions/stored_waits.ts";

const TOPICS_AT_ONCE = 256;
const ENTRY_BYTES = 96;

type ClaimWait = NoteOf<typeof CLAIMED_RETAINED>[string];

class RetainedClaim {
  readonly offsets = new Map<string, Offset>();
  /** The mean size of the messages that were kept. */
  meanBytes = 0;
  /** The topics whose messages the channel has not copied. */
  readonly lost = new Set<string>();
  /** The topics with a newer publish. Their messages may not have left the store yet. */
  readonly outdated = new Set<string>();
  /** The id of the job that replaces each topic's message once it is stored. */
  readonly jobs = new Map<string, string>();

  forget(topic: string): void {
    this.offsets.delete(topic);
    this.lost.delete(topic);
  }
}

export class ClaimedRetained {
  readonly #claims = new Map<Destination, RetainedClaim>();
  #waits: Map<string, ClaimWait> | undefined;
  readonly #note: StoredWaits<ClaimWait>;
  /** Each collects the newer publishes for one search of the retained store. */
  readonly #watches = new Set<Set<string>>();
  readonly #turn = new Serial();
  #uncount: (() => void) | undefined;

  constructor(
    private readonly context: Context,
    private readonly routes: Routes,
    private readonly provider: Provider,
    private readonly deletions: DelayedDeletions,
  ) {
    this.#note = new StoredWaits(provider, CLAIMED_RETAINED, "claimed", context.clock, deletions);
  }

  /** Returns true if no reader may get the message that the retained store has for this topic. */
  hides(topic: string): boolean {
    return this.#waits !== undefined && this.routes.holder(topic) !== undefined;
  }

  /** Call it for a job that was published with RETAIN, because its message lacks that flag. */
  noteRetainedJob(queue: Destination, { topic, messageId }: BorrowedMessage): void {
    for (const watch of this.#watches) watch.add(topic);
    const claim = this.#claims.get(queue);
    if (claim?.offsets.has(topic)) claim.jobs.set(topic, messageId);
  }

  /**
   * Returns the removal of the message that a publish replaces. It shares the publish's transaction, so
   * a refusal keeps the message, and no kill brings it back. In another provider it follows the publish.
   */
  removalBy(channel: Destination, message: BorrowedMessage): Copies | undefined {
    if (this.#claims.size + this.#watches.size === 0) return undefined;
    const { topic, retain, messageId } = message;
    const claim = this.#claims.get(channel);
    const replaces = retain || channel.kind === "latest" || claim?.jobs.get(topic) === messageId;
    if (!replaces) return undefined;
    for (const watch of this.#watches) watch.add(topic);
    return claim?.offsets.has(topic) ? this.#removal(claim, topic, channel.provider) : undefined;
  }

  #removal(claim: RetainedClaim, topic: string, provider: Provider): Copies {
    const offset = claim.offsets.get(topic)!;
    const store = this.provider.latest(RETAINED);
    const row = { kind: "retain" as const, store, message: retainedText(topic, ""), offset: 0 };
    const isJoint = provider === this.provider;
    const accepted = () => {
      claim.forget(topic);
      claim.jobs.delete(topic);
      claim.outdated.add(topic);
      if (isJoint) return;
      storeRows(this.provider, [row])
        // Full storage may refuse a row, but takes a removal.
        .catch(() => store.removeMany([{ topic, offset }]))
        .catch((error) => {
          claim.offsets.set(topic, offset);
          this.#failed(error);
        });
    };
    // A search that begins now must not copy the older message over this one.
    const wasOutdated = claim.outdated.has(topic);
    claim.outdated.add(topic);
    return {
      provider,
      rows: isJoint ? [row] : [],
      bytes: isJoint ? recordSize(row.message) : 0,
      accepted,
      refused(written) {
        if (written) accepted();
        else if (!wasOutdated) claim.outdated.delete(topic);
      },
    };
  }

  /** Adds the topics of newer publishes to a set, until its `settle` has ended. */
  watch(published: Set<string>): void {
    this.#watches.add(published);
  }

  /**
   * Does `settleClaims`, and begins or continues the waits for what that would delete.
   * @throws StorageFailure
   */
  settle(published = new Set<string>()): Promise<void> {
    this.watch(published);
    return this.#turn.run(() => this.#settle(published))
      .finally(() => this.#watches.delete(published));
  }

  /** With a longer retention, a `latest` channel takes the messages that were too old for it. */
  retentionChanged(channel: Destination): void {
    if (this.#claims.get(channel)?.lost.size) this.settle().catch((error) => this.#failed(error));
  }

  async #settle(published: Set<string>): Promise<void> {
    const { context, routes, provider, deletions } = this;
    const search = { context, routes, retained: provider.latest(RETAINED), published };
    for (const { outdated } of this.#claims.values()) {
      for (const each of outdated) published.add(each);
    }
    if (!deletions.isOn) return await settleClaims(search);
    this.#waits ??= await this.#note.load();
    let keepsCopied = true;
    const keeps = (channel: Destination, found: ValueStamp, isCopied: boolean) => {
      // A channel with a narrower filter may have taken the topic from another.
      for (const claim of this.#claims.values()) claim.forget(found.topic);
      if (isCopied && !keepsCopied) return false;
      this.#keep(channel, found, isCopied);
      return true;
    };
    try {
      await settleClaims({ ...search, keeps });
    } catch (error) {
      // There may be room to move the messages, though none to have them twice.
      if (!(error instanceof StorageFailure && error.kind === "full")) throw error;
      keepsCopied = false;
      await settleClaims({ ...search, keeps });
    } finally {
      const earlier = this.#waits;
      this.#waits = new Map();
      for (const [channel, claim] of this.#claims) {
        this.#begin(channel, claim, earlier.get(channel.name));
      }
      await this.#store();
    }
  }

  #keep(channel: Destination, found: ValueStamp, isCopied: boolean): void {
    const claim = this.#claims.getOrInsertComputed(channel, () => new RetainedClaim());
    claim.offsets.set(found.topic, found.offset);
    claim.meanBytes += (bytesOfValue(found) - claim.meanBytes) / claim.offsets.size;
    if (!isCopied) claim.lost.add(found.topic);
    this.#uncount ??= memory.add({
      name: "claimed_retained",
      measure: (report) => {
        for (const [{ name }, { offsets, outdated }] of this.#claims) {
          const topics = [...offsets.keys(), ...outdated];
          report(topics.reduce((sum, each) => sum + ENTRY_BYTES + each.length, 0), "channel", name);
        }
      },
    });
  }

  /** The wait begins again if it may have messages that the earlier one had not. */
  #begin(channel: Destination, claim: RetainedClaim, earlier: ClaimWait | undefined): void {
    const { name } = channel;
    const { deletions, provider } = this;
    const subject = subjectOfClaim(channel);
    const wait = {
      filters: this.routes.placement(name)!.filters.join(),
      messages: claim.offsets.size,
      newest: claim.offsets.values().reduce((one, other) => Math.max(one, other), 0),
      leftMs: DELETION_DELAY_MS,
    };
    const continues = earlier?.filters === wait.filters && wait.messages <= earlier.messages &&
      wait.newest <= earlier.newest;
    if (continues) wait.leftMs = deletions.leftMs(subject) ?? earlier.leftMs;
    this.#waits!.set(name, wait);
    deletions.begin({
      subject,
      provider,
      needsRestart: true,
      loses: () =>
        claim.lost.size === 0 ? undefined : `the retained messages of ` +
          `${counted(claim.lost.size, "topic")} that channel ${name} has taken`,
      frees: () => claim.meanBytes * claim.offsets.size,
      checkpoint: async (leftMs) => {
        wait.leftMs = leftMs;
        await this.#store();
        if (deletions.leftMs(subject) !== undefined) await this.#forgetGone(claim);
      },
      end: () => this.#turn.run(() => this.#end(channel, claim)),
    }, wait.leftMs);
  }

  /** Expiry, retention and erasures take these messages as they take any retained one. */
  async #forgetGone(claim: RetainedClaim): Promise<void> {
    const gone = new Set(claim.lost);
    const scan = this.provider.latest(RETAINED).topics([]);
    for (let page; gone.size > 0 && (page = await scan.next(TOPICS_AT_ONCE)).length > 0;) {
      for (const topic of page) gone.delete(topic);
    }
    for (const topic of gone) claim.forget(topic);
  }

  /** After a failure the messages stay hidden, and the next start continues their wait. */
  async #end(channel: Destination, claim: RetainedClaim): Promise<void> {
    // A search that had its turn first has begun the wait again.
    this.deletions.cancel(subjectOfClaim(channel));
    const all = Array.from(claim.offsets, ([topic, offset]) => ({ topic, offset }));
    for (let at = 0; at < all.length; at += TOPICS_AT_ONCE) {
      await this.provider.latest(RETAINED).removeMany(all.slice(at, at + TOPICS_AT_ONCE));
    }
    logDropped(this.context, channel, claim.lost.size);
    this.#claims.delete(channel);
    this.#waits!.delete(channel.name);
    if (this.#claims.size === 0) this.close();
    await this.#store();
  }

  close(): void {
    this.#uncount?.();
    this.#uncount = undefined;
  }

  #store(): Promise<void> {
    return this.#note.store(this.#waits!);
  }

  #failed(error: unknown): void {
    this.deletions.failed(this.provider, error);
  }
}

function subjectOfClaim({ name }: Destination): string {
  return `retained:${name}`;
}
