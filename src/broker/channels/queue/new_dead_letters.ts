/** Raises the problem `dead_letters`. A job that outlived its publisher's expiry raises none. */
import { errorText } from "../../../platform/log/log.ts";
import { type Problem, warning } from "../../../platform/problem.ts";
import { some } from "../../../platform/text/some.ts";
import { ageOf, toMilliseconds } from "../../../platform/time/clock.ts";
import { type AppendStore, StorageFailure } from "../../../storage/contract.ts";
import { diedAt } from "../../../storage/jobs/death_time.ts";
import type { Message, Offset, StoredRecord } from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import { isExpired } from "../../session/delivery.ts";

export const DEAD_LETTERS = "dead_letters";
export const DEATH_REASON = "saguin-dlq-reason";

/** The problem ends this long after the last new dead letter, so that a later one is announced again. */
const NEW_FOR_MS = 3_600_000;

/** A start reads so many of the newest dead letters, one by one. */
const READ_AT_START = 32;

export class NewDeadLetters {
  #first: Offset = 0;
  #last: Offset = 0;
  /** In monotonic ms. */
  #newUntil = -Infinity;

  /** @param obeysPublishers false if only `job_expires_after` lets a job expire */
  constructor(
    private readonly queue: string,
    private readonly letters: AppendStore,
    private readonly obeysPublishers: boolean,
    private readonly context: Context,
  ) {}

  add({ offset, message }: StoredRecord, ageMs = 0): void {
    if (this.obeysPublishers && isPublishersLimit(message)) return;
    const now = this.context.clock.monotonic();
    this.#first = now < this.#newUntil ? Math.min(this.#first, offset) : offset;
    this.#last = Math.max(this.#last, offset);
    this.#newUntil = Math.max(this.#newUntil, now + NEW_FOR_MS - ageMs);
  }

  /** Lets the problem outlast a restart. */
  async load(): Promise<void> {
    const { letters, context: { clock, log } } = this;
    const lowest = Math.max(letters.floor(), letters.next() - READ_AT_START);
    try {
      for (let offset = letters.next() - 1; offset >= lowest; offset--) {
        const read = await letters.readFrom(offset, 1, 1);
        const letter = read.belowFloor ? undefined : read.records.at(0);
        if (letter === undefined) continue;
        const ageMs = toMilliseconds(ageOf(diedAt(letter.message), clock.wall()));
        if (ageMs >= NEW_FOR_MS) return;
        this.add(letter, ageMs);
      }
    } catch (error) {
      if (!(error instanceof StorageFailure)) throw error;
      log.warn("cannot read the newest dead letters of a queue", {
        queue: this.queue,
        error: errorText(error),
      });
    }
  }

  /** @param open counts the dead letters that no operator has retried or purged */
  problem(open: { count(from?: Offset, end?: Offset): number }): Problem | undefined {
    if (this.context.clock.monotonic() >= this.#newUntil) return undefined;
    if (open.count(this.#first, this.#last + 1) === 0) return undefined;
    const text = `Queue ${this.queue} has new dead letters. Retry or delete them on the page`;
    return { ...deadLettersWarning(this.queue, open.count()), alert: { atOnce: true, text } };
  }
}

export function deadLettersWarning(queue: string, count: number) {
  return warning(DEAD_LETTERS, queue, `Queue ${queue} has ${some(count, "dead letter")}`);
}

function isPublishersLimit(letter: Message): boolean {
  const reason = letter.headers.findLast(([name]) => name === DEATH_REASON)?.[1];
  // The time of death is rounded down to a millisecond.
  return reason === "expired" && isExpired(letter, diedAt(letter) + 1_000_000n);
}
