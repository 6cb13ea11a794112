import type { Bypass } from "../../broker/publishing/bypass.ts";
import type { Copies } from "../../broker/publishing/copies.ts";
import { coalesced } from "../../platform/async/coalesced.ts";
import { type BorrowedMessage, type Offset, recordSize } from "../../storage/record.ts";
import type { BridgeContext } from "../context.ts";
import type { KeptSource } from "./kept_source.ts";
import type { LiveSource } from "./live_source.ts";

/** A message gets `publish_timeout`, and as long as its bytes need at this speed. */
const SLOWEST_BYTES_PER_MS = 1;
/** A client that got no answer reconnects to send its message again. A refusal by the peer may last. */
const AFTER_REFUSAL_MS = 60_000;

/**
 * Nearly full storage takes some messages and refuses others. A stored one that is just being sent is no
 * backlog, so the next one waits this long for its acknowledgement.
 */
const BEHIND_STORED_MS = 2_000;

interface PassingMessage {
  readonly topic: string;
  readonly bytes: number;
  /** The peer must first have the stored messages below this offset. */
  readonly behind: Offset;
  /** True if only the flush of its row has failed. The buffer then sends it, as the last of those. */
  readonly isCommitted: boolean;
  /** Its place in the rule's queue in memory, until it may leave. */
  queued: Copies | undefined;
  /** True once the other writes of its publish have succeeded. */
  isDue: boolean;
  readonly outcome: PromiseWithResolvers<boolean>;
  /** False if its publisher learns nothing of the outcome. */
  readonly isAwaited: boolean;
  readonly enteredAt: number;
  /** When a new attempt is worth a reconnect of its publisher. */
  retryAt: number;
}

/**
 * Sends the messages of one rule that its default buffer cannot store from memory, and finds out whether
 * the peer has taken them. Nothing here outlasts the link: the publisher is refused instead, and keeps
 * its message. Times are monotonic ms.
 */
export class BufferBypass {
  /** Oldest first. */
  readonly #passing = new Set<PassingMessage>();
  /** Those of `#passing` that wait for stored messages, or for their publish. */
  readonly #unreleased = new Set<PassingMessage>();
  /** When the oldest message became the oldest. */
  #since = 0;

  /** @param buffers oldest first, so that the last one takes the new messages */
  constructor(
    private readonly deps: BridgeContext,
    private readonly live: LiveSource,
    private readonly buffers: readonly KeptSource[],
  ) {}

  get #own(): KeptSource {
    return this.buffers.at(-1)!;
  }

  /** A webhook that is down needs a message to find out that its receiver is back. */
  get #isLinked(): boolean {
    const { connected, probing, stopped } = this.deps;
    return (connected || probing) && !stopped;
  }

  get isOpen(): boolean {
    const { receiveMaximum } = this.deps.settings;
    return this.#isLinked &&
      this.buffers.every((each) =>
        each.lag === 0 ||
        each === this.#own && each.lag <= receiveMaximum && each.reader.held.records === 0
      );
  }

  /** Stored messages from this offset on must wait, because older ones are on their way from memory. */
  get holdsUpFrom(): Offset {
    if (this.#passing.size === 0) return Infinity;
    return this.#passing.values().find(({ isCommitted }) => !isCommitted)?.behind ?? Infinity;
  }

  /** @param row has an offset once it is committed */
  offer(message: BorrowedMessage, row: { readonly offset: Offset }): BypassOffer {
    return new BypassOffer(this, message, row);
  }

  /** Returns undefined if the message cannot go. Otherwise it keeps its place until `send` or `end`. */
  enter(message: BorrowedMessage, offset: Offset, isAwaited: boolean): PassingMessage | undefined {
    if (!this.isOpen) return undefined;
    const isCommitted = offset > 0;
    const isWithdrawn = () => !this.#passing.has(passing);
    const ended = (isTaken: boolean) => this.end(passing, isTaken, AFTER_REFUSAL_MS);
    const queued = isCommitted ? undefined : this.live.copies(message, isWithdrawn, ended);
    if (!isCommitted && queued === undefined) return undefined;
    const passing: PassingMessage = {
      topic: message.topic,
      bytes: recordSize(message),
      behind: isCommitted ? offset + 1 : this.#own.end,
      isCommitted,
      queued,
      isDue: false,
      outcome: Promise.withResolvers(),
      isAwaited,
      enteredAt: this.deps.context.clock.monotonic(),
      retryAt: 0,
    };
    if (this.#passing.size === 0) this.#since = passing.enteredAt;
    this.#passing.add(passing);
    this.#unreleased.add(passing);
    return passing;
  }

  send(passing: PassingMessage): void {
    passing.isDue = true;
    this.advance();
  }

  /** Call it when the peer has taken stored messages. */
  advance(): void {
    for (const each of this.#unreleased) {
      if (!each.isDue || !this.#own.hasSentBelow(each.behind)) return;
      const { queued } = each;
      this.#unreleased.delete(each);
      each.queued = undefined;
      if (queued === undefined) this.end(each, true);
      else queued.accepted();
    }
  }

  /** Returns a function that says whether a message would leave at once, from the moment `at` on. */
  opensAt(at: number): () => boolean {
    return () =>
      this.#isLinked && this.buffers.every(({ lag }) => lag === 0) &&
      this.deps.context.clock.monotonic() >= at;
  }

  tick(): void {
    const { settings, context: { clock } } = this.deps;
    const now = clock.monotonic();
    this.advance();
    for (const each of [...this.#unreleased]) {
      const isStuck = !each.isCommitted && !this.#own.hasSentBelow(each.behind) &&
        now - each.enteredAt >= BEHIND_STORED_MS;
      if (isStuck) this.#giveUp(each, "older messages wait");
    }
    const [oldest] = this.#passing;
    if (oldest === undefined) return;
    const mostMs = settings.publishTimeoutMs + oldest.bytes / SLOWEST_BYTES_PER_MS;
    if (now - this.#since >= mostMs) this.withdraw("the peer did not answer in time");
  }

  /** Gives up all messages. One that has left may still arrive, but none is sent again. */
  withdraw(why: string): void {
    for (const each of [...this.#passing]) this.#giveUp(each, why);
  }

  #giveUp(passing: PassingMessage, why: string): void {
    if (!passing.isAwaited) {
      this.deps.notSent("broadcast_refused", passing.topic, `it was not stored, and ${why}`);
    }
    this.end(passing, false);
  }

  end(passing: PassingMessage, isTaken: boolean, pauseMs = 0): void {
    const [oldest] = this.#passing;
    if (!this.#passing.delete(passing)) return;
    const now = this.deps.context.clock.monotonic();
    if (passing === oldest) this.#since = now;
    this.#unreleased.delete(passing);
    passing.queued?.refused(false);
    passing.retryAt = now + pauseMs;
    passing.outcome.resolve(isTaken);
    this.#goOn();
  }

  readonly #goOn = coalesced(queueMicrotask, () => {
    this.advance();
    this.#own.reader.fill();
  });
}

/** The bypass of one publish. It is a class, because each buffered message has one and few use it. */
export class BypassOffer implements Bypass {
  #passing: PassingMessage | undefined;

  constructor(
    readonly receiver: BufferBypass,
    private readonly message: BorrowedMessage,
    private readonly row: { readonly offset: Offset },
  ) {}

  get isOpen(): boolean {
    return this.receiver.isOpen;
  }

  enter(isAwaited: boolean): boolean {
    this.#passing ??= this.receiver.enter(this.message, this.row.offset, isAwaited);
    return this.#passing !== undefined;
  }

  send(): Promise<boolean> {
    this.receiver.send(this.#passing!);
    return this.#passing!.outcome.promise;
  }

  /** Sends a QoS 0 message if it can, although its publish is refused. */
  passOn(): void {
    if (this.enter(false)) void this.send();
  }

  /** Gives up the message's place, unless it has been sent. */
  cancel(): void {
    if (this.#passing === undefined || this.#passing.isDue) return;
    this.receiver.end(this.#passing, false);
    this.#passing = undefined;
  }

  watch(): () => boolean {
    return this.receiver.opensAt(this.#passing?.retryAt ?? 0);
  }
}
