import type { Broker } from "../../broker/broker.ts";
import { isLongGap, RUN_PRECISION_MS } from "../../broker/deletions/long_gap.ts";
import { fromMilliseconds, isUndated, toMilliseconds } from "../../platform/time/clock.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { Provider } from "../../storage/contract.ts";
import { LAST_RUN } from "../../storage/notes/broker_kinds.ts";
import { NoteStore } from "../../storage/notes/store.ts";

const TOPIC = "ran";
const NOTE_EVERY_MS = 86_400_000;

/**
 * Notes in a provider when the broker last ran on it: at a start, at a stop, when the clock is set, and
 * once a day if anything else was written. So an idle card gets no write, and a week without any that
 * ends in a kill counts as a gap.
 */
export class LastRun {
  /** In Unix milliseconds. */
  #noted: number | undefined;
  #commits = 0;
  #timer: Timer | undefined;
  #isRunning = false;

  /** @param isKept returns true if the provider keeps the notes about deletions */
  constructor(
    private readonly provider: Provider,
    private readonly broker: Pick<Broker, "context" | "deletions">,
    private readonly isKept: () => boolean,
  ) {}

  /**
   * Returns the time at which the broker last ran, if this start follows a long gap. A failed read is
   * logged, and what is known without it decides.
   * @param lastStored returns the latest time before `to` at which data was stored, or 0
   */
  async findGap(lastStored: (to: number) => Promise<number>): Promise<number | undefined> {
    const { provider, broker: { deletions, context: { clock } } } = this;
    const failed = (error: unknown) => void deletions.failed(provider, error);
    const noted = this.#noted = await this.#notes().then((notes) => notes.read(TOPIC))
      .catch(failed);
    if (noted !== undefined && !isLongGap(noted, clock)) return undefined;
    // Data from much later than the note has the times of an earlier boot with the same wrong clock.
    const to = noted === undefined ? toMilliseconds(clock.wall()) + 1 : noted + NOTE_EVERY_MS;
    const from = Math.max(noted ?? 0, await lastStored(to).catch(failed) ?? 0);
    return from > 0 && isLongGap(from, clock) ? from : undefined;
  }

  /** Call it once the waits of this start are stored, because the next start no longer sees its gap. */
  start(): Promise<void> {
    this.#isRunning = true;
    this.#noteLater();
    return this.note();
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    const noted = this.note();
    this.#isRunning = false;
    await noted;
  }

  /** A failure is logged. It can only make the next start wait needlessly. */
  async note(): Promise<void> {
    if (!this.#isRunning || !this.isKept()) return;
    const { provider, broker: { deletions, context: { clock } } } = this;
    const wall = clock.wall();
    const now = toMilliseconds(wall);
    const noted = this.#noted;
    const isNeedless = noted !== undefined &&
      (Math.abs(now - noted) < RUN_PRECISION_MS || isUndated(wall, fromMilliseconds(noted)));
    try {
      if (!isNeedless) {
        await (await this.#notes()).writeWithReserve(TOPIC, now, wall);
        this.#noted = now;
      }
      this.#commits = provider.statistics().commits;
    } catch (error) {
      deletions.failed(provider, error);
    }
  }

  #noteLater(): void {
    this.#timer = this.broker.context.timers.after(NOTE_EVERY_MS, () => {
      this.#noteLater();
      if (this.provider.statistics().commits !== this.#commits) void this.note();
    }, "roughly");
  }

  #notes() {
    return NoteStore.open(this.provider, LAST_RUN);
  }
}
