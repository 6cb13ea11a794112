import { adjustForClockStep, type Clock, systemClock } from "../../../platform/time/clock.ts";
import type { ClockStep } from "../../../platform/time/stepping_clock.ts";
import type { Timers } from "../../../platform/time/timers.ts";
import { retryDelay } from "../../../platform/async/retry.ts";
import type { Offset } from "../../record.ts";
import type { Write } from "../requests/messages.ts";
import { STAMP_COLUMNS, type Stamped, type StampedTable } from "../columns/stamp_columns.ts";
import type { ChannelState } from "../stores/channel_state.ts";

export function withAdjustedTimestamps(write: Write, clock: Clock): Write {
  if ("record" in write) {
    const { awaySince, willDue } = write.record;
    const record = {
      ...write.record,
      awaySince: adjustForClockStep(awaySince),
      willDue: adjustForClockStep(willDue),
    };
    return { ...write, record };
  }
  if ("keepsTimes" in write && write.keepsTimes) {
    // The deletion may take records that were stored while it waited.
    const noted = { now: clock.wall(), step: systemClock.lastStep, areHandled: write.areHandled };
    return { ...write, noted };
  }
  if (write.op !== "savePosition") return write;
  return {
    ...write,
    position: { ...write.position, lastSeen: adjustForClockStep(write.position.lastSeen) },
  };
}

/** Corrects the timestamps in a database after the wall clock has jumped. */
export class Restamping {
  /**
   * After a jump of the system clock, only the records written since the broker started need their
   * timestamps corrected.
   */
  readonly #firsts: (readonly [ChannelState, Offset])[] = [];
  #running: Promise<void> = Promise.resolve();
  #closing = false;

  constructor(
    private readonly write: (write: Write) => Promise<number | undefined>,
    states: readonly ChannelState[],
    public ingestTables: number,
    private readonly timers: Timers,
  ) {
    this.addLogs(states);
  }

  /** Only records written from now on will be corrected. */
  addLogs(states: readonly ChannelState[]): void {
    for (const log of states) if (log.kind === "append") this.#firsts.push([log, log.next]);
  }

  run(step: ClockStep, tablesReady?: Promise<unknown>): Promise<void> {
    return this.#running = this.#run(step, tablesReady);
  }

  /** This method never throws: an error goes to the caller that started the correction. */
  async close(): Promise<void> {
    this.#closing = true;
    await Promise.allSettled([this.#running]);
  }

  async #run(step: ClockStep, tablesReady: Promise<unknown> | undefined): Promise<void> {
    for (const table of Object.keys(STAMP_COLUMNS) as StampedTable[]) {
      await this.#walk({ op: "restampTable", table }, step, 0);
    }
    for (const [{ index: store, next }, first] of this.#firsts) {
      if (next > first) await this.#walk({ op: "restampRecords", store }, step, first);
    }
    await tablesReady;
    for (let table = 0; table < this.ingestTables; table++) {
      await this.#walk({ op: "restampIngested", table }, step, 0);
    }
  }

  /**
   * Corrects the timestamps of one table in batches. A failed batch is retried, because retention
   * could otherwise delete the uncorrected rows as too old.
   */
  async #walk(what: Stamped, step: ClockStep, at: number | undefined): Promise<void> {
    while (at !== undefined) {
      try {
        at = await this.write({ ...what, step, at });
      } catch (error) {
        if (this.#closing) throw error;
        await retryDelay(this.timers);
      }
    }
  }
}
