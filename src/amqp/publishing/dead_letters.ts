import { Fifo } from "../../platform/collections/fifo.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Timer, Timers } from "../../platform/time/timers.ts";
import { RETRY_MS } from "../../platform/async/retry.ts";
import type { AmqpStore } from "../../storage/contract/amqp.ts";
import { Unstorable } from "../../storage/contract.ts";
import type { Alarm } from "../alarm.ts";
import type { DeathReason } from "../counters.ts";
import { routeDeadLetter } from "../exchanges/router.ts";
import { RouteTrace, type Topology } from "../exchanges/walk.ts";
import type { FormerBindings } from "../former_bindings.ts";
import type { AmqpPermissions } from "../permissions.ts";
import type { QueuePolicy } from "../queues/arguments.ts";
import { fitsBatch } from "../queues/contents.ts";
import type { QueueEntry } from "../queues/entry.ts";
import { type AmqpQueue, fateOf } from "../queues/queue.ts";
import { notesOf } from "../wire/properties.ts";
import { deadLetterOf } from "./death.ts";
import { behindSuspendedBindings } from "./missed_copies.ts";
import { originOf } from "./origin.ts";
import { Publication, type PublicationHost } from "./publication.ts";
import { userOf } from "../owner.ts";

const LONGEST_RETRY_MS = 60_000;

/**
 * Dead letters may fill a queue up to this multiple of the broker's queue size limit. Without the
 * extra space, two full queues that dead-letter to each other would deadlock.
 */
const SLACK = 2;

/** The number of dead letters that are moved in memory before yielding to the event loop. */
const PER_TURN = 1_024;

interface DeadLetterHost extends PublicationHost, Topology {
  readonly permissions: AmqpPermissions;
  readonly formerBindings: FormerBindings;
  readonly store: AmqpStore;
  readonly timers: Timers;
  readonly alarm: Alarm;
}

interface PendingDeadLetter {
  readonly entry: QueueEntry;
  readonly reason: DeathReason;
  readonly policyAtDeath: QueuePolicy;
}

/**
 * Moves dead letters from their queues to the dead-letter exchanges. One transaction stores the new
 * copies and deletes the original. After a crash, a stored message is therefore either in its old
 * queue or in the new queues, never in both.
 */
export class DeadLetters {
  readonly #lines = new Map<AmqpQueue, DeadLetterBacklog>();
  #stopped = false;

  constructor(private readonly host: DeadLetterHost) {}

  add(queue: AmqpQueue, entry: QueueEntry, reason: DeathReason): void {
    // MQTT publishes can overflow queues during a stop. The next start dead-letters those.
    if (this.#stopped) return;
    const line = this.#lines.getOrInsertComputed(
      queue,
      () => new DeadLetterBacklog(queue, this.host, () => this.#lines.delete(queue)),
    );
    line.add({ entry, reason, policyAtDeath: queue.policy });
  }

  /**
   * The promises resolve when the dead letters that clients caused, for example by basic.reject,
   * have been tried. Expired messages are not included.
   */
  caused(): Promise<void>[] {
    return [...this.#lines.values()].flatMap((line) => line.tried(line.caused) ?? []);
  }

  /** Resolves when all current dead letters of `queue` were tried. Undefined if none is waiting. */
  of(queue: AmqpQueue): Promise<void> | undefined {
    const line = this.#lines.get(queue);
    return line?.tried(line.added);
  }

  /**
   * Waits for the batches in progress. Expired messages that were not moved are dead-lettered after
   * the next start.
   */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#lines.values().map((line) => line.stop()));
  }
}

/** Moves the dead letters of one queue in order, one batch at a time. */
class DeadLetterBacklog {
  readonly #waiting = new Fifo<PendingDeadLetter>();
  /** The dead letters that wait for a retry. They stay in storage, and do not block later ones. */
  #held: PendingDeadLetter[] = [];
  #retry: Timer | undefined;
  /** Counts the dead letters added, as the argument of `tried`. A retry counts again. */
  added = 0;
  caused = 0;
  #tried = 0;
  #batch: Promise<void> | undefined;
  /**
   * The size of the next batch. It drops to 1 after a failed write, because nearly full storage may
   * still accept a small write.
   */
  #most = Infinity;
  #sinceTurn = 0;
  /**
   * The last `diedIn` list, before and after this queue was added. Messages with the same `before`
   * share one `after`, to save memory.
   */
  #path: { before: QueueEntry["diedIn"]; after: readonly string[] } | undefined;
  #stopped = false;

  constructor(
    private readonly queue: AmqpQueue,
    private readonly host: DeadLetterHost,
    private readonly emptied: () => void,
  ) {}

  add(deadLetter: PendingDeadLetter, again = false): void {
    this.#waiting.push(deadLetter);
    this.added++;
    if (deadLetter.reason !== "expired" && !again) this.caused = this.added;
    if (this.#batch === undefined) this.#proceed();
  }

  /** Waits until the first `count` dead letters were tried. Undefined if no wait is needed. */
  tried(count: number): Promise<void> | undefined {
    return this.#tried >= count ? undefined : this.#batch?.then(() => this.tried(count));
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#retry?.cancel();
    await this.#batch;
  }

  #proceed(): void {
    this.#batch = undefined;
    if (this.#stopped) return;
    if (this.#waiting.length > 0) {
      // The pause collects all dead letters of this event-loop turn into one batch.
      this.#batch = this.#pause().then(() => this.#moveBatch()).then(() => this.#proceed());
    } else if (this.#held.length === 0) this.emptied();
    if (this.#held.length === 0) return;
    const delayMs = Math.min(RETRY_MS + this.#held.length, LONGEST_RETRY_MS);
    this.#retry ??= this.host.timers.after(delayMs, () => {
      this.#retry = undefined;
      for (const deadLetter of this.#held.splice(0)) this.add(deadLetter, true);
    });
  }

  #pause(): Promise<void> {
    if (this.#sinceTurn < PER_TURN) return Promise.resolve();
    this.#sinceTurn = 0;
    return new Promise((resolve) => setTimeout(resolve));
  }

  #take(): PendingDeadLetter[] {
    const deadLetters: PendingDeadLetter[] = [];
    let bytes = 0;
    while (this.#waiting.length > 0 && deadLetters.length < this.#most) {
      if (!fitsBatch(deadLetters.length + 1, bytes += this.#waiting.peek()!.entry.bytes)) break;
      deadLetters.push(this.#waiting.shift()!);
    }
    this.#sinceTurn += deadLetters.length;
    return deadLetters;
  }

  async #moveBatch(): Promise<void> {
    const { queue, host } = this;
    const deadLetters = this.#take();
    const going: PendingDeadLetter[] = [];
    const publications: Publication[] = [];
    try {
      const missing = await queue.contents.load(deadLetters.map(({ entry }) => entry));
      if (!queue.deleted) missing.forEach((entry) => queue.reportMissing(entry));
      for (const deadLetter of deadLetters) {
        if (deadLetter.entry.message === undefined || this.#post(deadLetter, publications)) {
          going.push(deadLetter);
        }
      }
      await this.#store(going, publications);
      this.#most *= 2;
    } catch (error) {
      host.log.error("cannot store dead letters of an AMQP queue; it is tried again", {
        queue: queue.name,
        error: errorText(error),
      });
      for (const publication of publications.splice(0)) publication.withdraw();
      going.length = 0;
      if (!(error instanceof Unstorable)) {
        while (this.#waiting.length > 0) deadLetters.push(this.#waiting.shift()!);
      } else if (deadLetters.length > 1) {
        // Smaller batches find the message that cannot be stored. Only that one is held back.
        this.#waiting.unshift(deadLetters.splice(0));
      }
      this.#most = 1;
    }
    for (const { entry } of going) queue.buried(entry);
    for (const publication of publications) publication.enqueue();
    for (const deadLetter of deadLetters) {
      if (deadLetter.entry.state === "dying") this.#hold(deadLetter);
    }
    this.#tried += deadLetters.length;
  }

  #hold(deadLetter: PendingDeadLetter): void {
    if (this.queue.deleted) return this.queue.buried(deadLetter.entry);
    if (deadLetter.entry.durable) this.queue.contents.release(deadLetter.entry);
    this.#held.push(deadLetter);
  }

  /** Routes a dead letter and reserves space. Returns false if it must be retried later. */
  #post({ entry, reason, policyAtDeath }: PendingDeadLetter, publications: Publication[]): boolean {
    const { queue, host } = this;
    // A new policy can give a waiting dead letter another destination, but it must not drop one.
    const policy = queue.policy.deadLetterExchange === undefined ? policyAtDeath : queue.policy;
    const keepsDeadLetters = policy.keepsDeadLetters || policyAtDeath.keepsDeadLetters;
    const now = host.clock.wall() / 1_000_000_000n;
    const { message, keys } = deadLetterOf(
      entry.message!,
      { name: queue.name, policy },
      reason,
      now,
    );
    const diedIn = this.#diedIn(entry, reason);
    const notes = notesOf(message);
    notes.persistent ||= entry.durable;
    const guard = host.permissions.guard(queue.declaredBy, message)
      ?.withOrigin(originOf(host, message));
    const trace = new RouteTrace();
    const routed = routeDeadLetter(host, queue, message, keys, guard, trace);
    // A copy that is withheld for its dots is dropped, since no later grant would let it through.
    const unauthorized = guard?.withheld?.find(({ cause }) => cause === "not_authorized");
    const missing = !trace.skipped || unauthorized !== undefined
      ? []
      : behindSuspendedBindings(host, { message, keys, guard }, routed);
    const targets = routed.filter(({ name }) => !diedIn?.includes(name));
    const bounds = targets.map((target) =>
      target.boundReached(entry.bytes, notes.persistent, SLACK)
    );
    const permitted = host.permissions.passesOn(
      queue.deadLettersSetBy(policy),
      message.exchange,
      policy.deadLetterKey,
    ) &&
      (routed.length > 0 || unauthorized === undefined);
    const fields = {
      queue: queue.name,
      exchange: message.exchange,
      key: unauthorized?.key,
      ...!permitted && { no_grant_for: userOf(unauthorized?.user ?? queue.declaredBy!) },
    };
    if (
      !permitted || (keepsDeadLetters || missing.length > 0) && routed.length === 0 ||
      bounds.some((bound) => bound !== undefined && (keepsDeadLetters || bound !== "x-max-length"))
    ) {
      if (this.#held.length === 0) {
        host.log.warn("dead letters of an AMQP queue wait for a queue that takes them", fields);
      }
      return false;
    }
    guard?.report(host);
    if (!bounds.includes(undefined)) {
      host.counters.deadLettersDropped++;
      host.log.warn("dropped a dead letter of an AMQP queue that no queue takes", fields);
    }
    const publication = new Publication(message, notes, host, queue.storedBodyOf(entry));
    publication.diedIn = diedIn;
    for (const target of targets) publication.offer(target, SLACK);
    host.formerBindings.offered(trace);
    host.formerBindings.deadLettered(queue, entry.seq, targets);
    for (const target of missing) publication.miss(target, "binding_suspended");
    publications.push(publication);
    return true;
  }

  /** Returns the queues that the dead letter of `entry` must not enter, to prevent a loop. */
  #diedIn({ diedIn: before }: QueueEntry, reason: DeathReason): QueueEntry["diedIn"] {
    if (reason === "rejected" || reason === "delivery_limit") return undefined;
    if (this.#path === undefined || this.#path.before !== before) {
      this.#path = { before, after: [...before ?? [], this.queue.name] };
    }
    return this.#path.after;
  }

  async #store(
    deadLetters: readonly PendingDeadLetter[],
    publications: readonly Publication[],
  ): Promise<void> {
    const stored = deadLetters.filter(({ entry }) => entry.durable);
    const copies = publications.flatMap(({ rows }) => rows);
    if (stored.length + copies.length === 0) return;
    await this.host.store.settle({
      queues: stored.map(() => this.queue.id),
      seqs: stored.map(({ entry }) => entry.seq),
      fates: stored.map(({ reason }) => fateOf(reason)),
      copies,
    }, true);
    this.#sinceTurn = 0;
    if (copies.length < stored.length) this.host.alarm.roomMade();
  }
}
