/**
 * The acknowledged messages that durable sessions and shared subscriptions will never get, as one problem.
 * The counters are kept apart, since they also have what is dropped on purpose. `alerts/loss_notes.ts`
 * stores the state.
 */
import { type Problem, warning } from "../../platform/problem.ts";
import { type Clock, toMilliseconds } from "../../platform/time/clock.ts";
import { ToldAbsences } from "./absences.ts";
import { theyWereFor } from "./names.ts";
import { DropTally, type SubscriberLossCause, type SubscriberLossNote } from "./tally.ts";

export const SUBSCRIBER_LOSS = "subscriber_loss";

/**
 * A kill must not hide a loss. It may cost the latest figures, which spares the disk. On a full disk they
 * count as news, because the room that the loss has freed may be gone by the time of a later write.
 */
const SAVE_WITHIN_MS = { news: 0, gathering: 200, figures: 60_000 };

interface LosingSession {
  readonly clientId: string;
  readonly durable: boolean;
  readonly ended: boolean;
  readonly link: object | undefined;
}

export interface LosingShare {
  readonly name: string;
  readonly connected: boolean;
}

export class SubscriberLosses {
  readonly absences = new ToldAbsences();
  /** Is told within how many ms a change should be stored. */
  changed: ((withinMs: number) => void) | undefined;
  #tally: DropTally | undefined;

  constructor(private readonly clock: Clock, private readonly isDiskFull = () => false) {}

  /** Call it only for messages that the session would have got at QoS 1 or 2. */
  ofSession(session: LosingSession, cause: SubscriberLossCause, messages = 1): void {
    if (!session.durable || session.ended || messages === 0) return;
    this.#add(session, session.clientId, session.link === undefined, cause, messages);
  }

  ofShare(share: LosingShare, cause: SubscriberLossCause, messages = 1): void {
    if (messages > 0) this.#add(share, share.name, !share.connected, cause, messages);
  }

  /** Reports what waited for a session, or its shared subscription, when the broker's own limit ended it. */
  ofExpired(name: string, messages: number): void {
    // This happens only once, so it is news even if earlier losses of the same absence were told.
    if (messages > 0) this.#add({}, name, false, "session_expired", messages);
  }

  /** An abandoned session drops for ever. That counts while its alert lasts, but does not prolong it. */
  #add(
    subscriber: object,
    name: string,
    isAway: boolean,
    cause: SubscriberLossCause,
    messages: number,
  ): void {
    const raises = !isAway || this.absences.add(name);
    // A start can drop messages before it calls `restored`.
    if (!raises && !this.#tally?.recall(subscriber, name)) return;
    const now = this.clock.monotonic();
    this.#endIfOver(now);
    const tally = raises ? this.#tally ??= new DropTally() : this.#tally;
    if (tally === undefined) return;
    const wasDue = tally.isDue;
    tally.count(cause, messages, now);
    if (raises) tally.raise(subscriber, name, isAway, now);
    const { news, gathering, figures } = SAVE_WITHIN_MS;
    const isNews = tally.isDue && !wasDue || cause === "disk_full" && this.isDiskFull();
    this.changed?.(isNews ? news : tally.isGathering(now) ? gathering : figures);
  }

  /** Call it when a session or a shared subscription has a connection again, or has ended. */
  absenceEnded(name: string): void {
    if (this.absences.end(name)) this.changed?.(SAVE_WITHIN_MS.news);
  }

  #endIfOver(now: number): void {
    if (!this.#tally?.isOver(now)) return;
    this.#tally = undefined;
    this.changed?.(SAVE_WITHIN_MS.news);
  }

  get note(): SubscriberLossNote | undefined {
    return this.#tally?.note(this.clock.monotonic(), toMilliseconds(this.clock.wall()));
  }

  /** Call it before the sessions are restored, which can already drop messages. */
  load(note: SubscriberLossNote): void {
    this.#tally ??= DropTally.of(note, this.clock.monotonic(), toMilliseconds(this.clock.wall()));
  }

  /** Takes all sessions and shared subscriptions that a start has restored. */
  restored(sessions: Iterable<LosingSession>, shares: Iterable<LosingShare>): void {
    if (this.changed === undefined) return;
    const all = [...sessions, ...shares];
    const nameOf = (each: typeof all[0]) => "clientId" in each ? each.clientId : each.name;
    this.#tally?.outlastStart(this.clock.monotonic());
    for (const each of all) this.#tally?.recall(each, nameOf(each));
    if (this.absences.keepOnly(all.values().map(nameOf))) this.changed(SAVE_WITHIN_MS.news);
  }

  *problems(): Iterable<Problem> {
    const now = this.clock.monotonic();
    this.#endIfOver(now);
    const tally = this.#tally;
    if (tally === undefined) return;
    if (tally.announce(now)) this.changed?.(SAVE_WITHIN_MS.news);
    const { announced, announcedNames: names } = tally;
    const says = (words: string, whom = "") =>
      `Subscribers have lost acknowledged messages. ${whom}So far: ${words}`;
    // A stored note may have no names for its announcement, which must not be repeated.
    const namingText = says(announced, names.length > 0 ? `${theyWereFor(names)}. ` : "");
    yield {
      ...warning(SUBSCRIBER_LOSS, "", says(tally.words)),
      reportedAs: "dropped",
      namingText: `${says(tally.words)}. ${tally.names}`,
      ...announced !== "" && { alert: { atOnce: true, text: says(announced), namingText } },
    };
  }
}
