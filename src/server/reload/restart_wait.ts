import { changedByRestart } from "../../config/changes.ts";
import type { Settings } from "../../config/settings.ts";
import { type ProblemWarning, warning } from "../../platform/problem.ts";
import { some } from "../../platform/text/some.ts";
import type { Clock } from "../../platform/time/clock.ts";

/** An operator who is still at work needs no alert. */
const ALERT_AFTER_MS = 3_600_000;

const MOST_NAMED = 10;

/** The settings that the broker has read but cannot apply. A restart applies them, so it stores nothing. */
export class RestartWait {
  /** Since when each key has waited, in monotonic ms. */
  #since = new Map<string, number>();

  constructor(private readonly clock: Clock) {}

  /** @param waiting the result of `waitingForRestart`, if the caller has it */
  update(inForce: Settings, written: Settings, waiting?: readonly string[]): void {
    const now = this.clock.monotonic();
    this.#since = new Map(
      changedByRestart(inForce, written, waiting).map((key) => [key, this.#since.get(key) ?? now]),
    );
  }

  problems(): ProblemWarning[] {
    const { size } = this.#since;
    if (size === 0) return [];
    const named = this.#since.keys().take(MOST_NAMED).toArray().join(", ");
    const more = size > MOST_NAMED ? ` and ${size - MOST_NAMED} more` : "";
    const text = `${some(size, "changed setting is", "changed settings are")} not in force until ` +
      `a restart: ${named}${more}. Run saguin --check-config, and restart the broker`;
    const now = this.clock.monotonic();
    const isOverdue = this.#since.values().some((since) => now - since >= ALERT_AFTER_MS);
    return [{
      ...warning("restart_needed", "", text),
      ...isOverdue && { alert: { atOnce: true } },
    }];
  }
}
