/**
 * After a long gap, this holds back `max_session_expiry` for absent sessions and for consumer groups
 * without members. It holds them all, because a wrong clock would also shorten the time of those that
 * are not yet due.
 */
import { counted } from "../../platform/text/counted.ts";
import type { Clock } from "../../platform/time/clock.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { Provider } from "../../storage/contract.ts";
import { ABSENCE_WAIT } from "../../storage/notes/broker_kinds.ts";
import { type DelayedDeletions, DELETION_DELAY_MS } from "./delayed_deletions.ts";
import { hasGapClosed } from "./long_gap.ts";
import { StoredWaits } from "./stored_waits.ts";

const SUBJECT = "sessions:absent";

export interface HeldAbsence {
  /** Returns the time until it expires by the wall clock, which is negative if that has passed. */
  leftMs(): number;
  /** Returns the size of the messages that wait for it. */
  bytes(): number;
  /** Starts its usual timer. */
  expireIn(delayMs: number): void;
}

interface StoredAbsenceWait {
  readonly from: number;
  readonly leftMs: number;
}

export class AbsenceWait {
  readonly #held = new Set<HeldAbsence>();
  /** Those that would expire by the end of the wait. */
  #due = new Set<HeldAbsence>();

  private constructor(
    private readonly deletions: DelayedDeletions,
    private readonly provider: Provider,
    private readonly note: StoredWaits<StoredAbsenceWait>,
    private readonly wait: StoredAbsenceWait,
  ) {}

  /** Returns the wait that an earlier start has begun, or else a new one if this start follows a long gap. */
  static async ofStart(
    deletions: DelayedDeletions,
    provider: Provider,
    clock: Clock,
  ): Promise<AbsenceWait | undefined> {
    if (!deletions.isOn) return undefined;
    const note = new StoredWaits(provider, ABSENCE_WAIT, "absences", clock, deletions);
    const earlier = (await note.load()).get(SUBJECT);
    const from = deletions.gaps.get(provider);
    const wait = earlier !== undefined && !hasGapClosed(earlier.from, clock)
      ? earlier
      : from !== undefined && { from, leftMs: DELETION_DELAY_MS };
    if (wait) return new AbsenceWait(deletions, provider, note, wait);
    await note.store([]);
  }

  /** The result stands in for the timer of the expiry, and is cancelled like it. */
  hold(absence: HeldAbsence): Timer {
    this.#held.add(absence);
    return {
      cancel: () => {
        this.#held.delete(absence);
        this.#due.delete(absence);
      },
    };
  }

  /** Call it once all are held. */
  async begin(): Promise<void> {
    const { from, leftMs } = this.wait;
    if (this.#held.size === 0) return await this.note.store([]);
    const checkpoint = (leftMs: number) => {
      this.#due = new Set(this.#held.values().filter((each) => each.leftMs() <= leftMs));
      return this.note.store([[SUBJECT, { from, leftMs }]]);
    };
    await checkpoint(leftMs);
    this.deletions.begin({
      subject: SUBJECT,
      provider: this.provider,
      gap: { from, key: "max_session_expiry", close: () => this.#end() },
      loses: () =>
        this.#due.size === 0
          ? undefined
          : `the sessions of ${counted(this.#due.size, "absent subscriber")}`,
      frees: () => this.#due.values().reduce((sum, each) => sum + each.bytes(), 0),
      checkpoint,
      end: () => this.#end(),
    }, leftMs);
  }

  #end(): Promise<void> {
    const held = [...this.#held];
    this.#held.clear();
    this.#due.clear();
    for (const each of held) each.expireIn(Math.max(0, each.leftMs()));
    return this.note.store([]);
  }
}
