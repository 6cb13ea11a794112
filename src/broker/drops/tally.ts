/** The losses of subscribers that one alert covers, and when to announce them. Times are monotonic. */
import { some } from "../../platform/text/some.ts";
import { quoted } from "../../platform/text/visible.ts";
import type { SUBSCRIBER_LOSSES } from "../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NAMED_IN_ALERT, theyWereFor } from "./names.ts";

export const LASTS_MS = 3_600_000;
/** A kill may have come before the alert, so even an old loss lasts this long after a start. */
export const AFTER_START_MS = 60_000;

/** An announcement waits for a pause of the losses, so that it has the whole number of a burst. */
const GATHER_MS = { pause: 3_000, longest: 15_000 };

/** The least time between two announcements grows, so that a whole fleet causes only a few. */
export const GAP_MS = { first: 5_000, factor: 4, longest: 3_300_000, forNewcomer: 300_000 };

const GROWTH = 10;
const MOST_NAMED = 10;

const CAUSES = {
  queue_full: "% to a full queue (session_queue_bytes)",
  storage_full: "% to full storage (max_bytes)",
  disk_full: "% to a lack of disk space",
  low_memory: "% to a lack of memory (limits.memory)",
  deletions_full: "% to the limit on the deletions that a latest channel keeps for absent readers",
  too_large: "% to a client's Maximum Packet Size",
  // A large backlog in a channel is not counted to its end.
  session_expired: "at least % to an expired session (max_session_expiry)",
};

export type SubscriberLossCause = keyof typeof CAUSES;

export type SubscriberLossNote = NoteOf<typeof SUBSCRIBER_LOSSES>;

export class DropTally {
  /** The `words` of the last announcement, or empty before the first. */
  announced = "";
  /** The names in the last announcement, and one more if there were others. */
  announcedNames: string[] = [];
  #announcedTotal = 0;
  #announcedAt = -Infinity;
  #causes: Record<string, number> = {};
  #total = 0;
  readonly #members = new WeakSet<object>();
  /** The quoted names of the newest members, and one more if there are others. */
  #names: string[] = [];
  #due: { readonly since: number; hasNewcomer: boolean } | undefined;
  #gapMs = 0;
  #countedAt = -Infinity;
  #endsAt = -Infinity;

  static of(note: SubscriberLossNote, now: number, wallMs: number): DropTally {
    const tally = new DropTally();
    tally.announced = note.announced;
    tally.announcedNames = note.announcedNames ?? [];
    tally.#causes = note.causes;
    tally.#total = tally.#announcedTotal = Object.values(note.causes).reduce((a, b) => a + b, 0);
    tally.#names = note.names;
    if (note.isDue) tally.#due = { since: now, hasNewcomer: true };
    tally.#endsAt = now + Math.max(AFTER_START_MS, Math.min(LASTS_MS, note.endsAt - wallMs));
    return tally;
  }

  note(now: number, wallMs: number): SubscriberLossNote {
    return {
      announced: this.announced,
      announcedNames: this.announcedNames,
      causes: { ...this.#causes },
      names: this.#names,
      isDue: this.isDue,
      endsAt: Math.round(wallMs + this.#endsAt - now),
    };
  }

  /** Restoring the sessions may have taken long. */
  outlastStart(now: number): void {
    this.#endsAt = Math.max(this.#endsAt, now + AFTER_START_MS);
  }

  get isDue(): boolean {
    return this.#due !== undefined;
  }

  isGathering(now: number): boolean {
    return this.#due !== undefined && now - this.#due.since < GATHER_MS.longest;
  }

  isOver(now: number): boolean {
    return now >= this.#endsAt;
  }

  /** Returns true for a member. After a restart or in a new session, it recognises one by its name. */
  recall(subscriber: object, name: string): boolean {
    if (this.#members.has(subscriber)) return true;
    const isNamed = this.#names.includes(quoted(name));
    if (isNamed) this.#members.add(subscriber);
    return isNamed;
  }

  count(cause: SubscriberLossCause, messages: number, now: number): void {
    this.#causes[cause] = (this.#causes[cause] ?? 0) + messages;
    this.#total += messages;
    this.#countedAt = now;
  }

  /** Prolongs the alert after a `count`, and asks for an announcement if there is news. */
  raise(subscriber: object, name: string, isNewAbsence: boolean, now: number): void {
    this.#endsAt = now + LASTS_MS;
    const isNewcomer = !this.recall(subscriber, name);
    if (!isNewcomer && !isNewAbsence && this.#total < GROWTH * this.#announcedTotal) return;
    this.#due ??= { since: now, hasNewcomer: false };
    if (!isNewcomer) return;
    this.#due.hasNewcomer = true;
    this.#members.add(subscriber);
    this.#names = [quoted(name), ...this.#names.slice(0, MOST_NAMED)];
  }

  get words(): string {
    return Object.entries(CAUSES).filter(([cause]) => cause in this.#causes)
      .map(([cause, words]) => words.replace("%", some(this.#causes[cause], "message"))).join("; ");
  }

  get names(): string {
    return theyWereFor(this.#names, MOST_NAMED);
  }

  /** Makes an announcement if it is time for one, and then returns true. */
  announce(now: number): boolean {
    if (this.#due === undefined) return false;
    if (this.isGathering(now) && now - this.#countedAt < GATHER_MS.pause) return false;
    const longestMs = this.#due.hasNewcomer ? GAP_MS.forNewcomer : GAP_MS.longest;
    if (now - this.#announcedAt < Math.min(this.#gapMs, longestMs)) return false;
    this.#gapMs = GAP_MS.factor * this.#gapMs || GAP_MS.first;
    this.#due = undefined;
    this.announced = this.words;
    this.announcedNames = this.#names.slice(0, NAMED_IN_ALERT + 1);
    this.#announcedTotal = this.#total;
    this.#announcedAt = now;
    return true;
  }
}
