/** Finds out which of the file's limits would delete something. It changes nothing. */
import type { Broker } from "../../broker/broker.ts";
import type { LimitName } from "../../broker/deletions/applied_limits.ts";
import { datedFrom, toMilliseconds } from "../../platform/time/clock.ts";
import type { LimitedData, SearchedTimes } from "./limited_data.ts";
import { ageLimitOf, isYield, namesOf, narrowed } from "./limits.ts";

/** Retention runs ten times in a period, so data outlasts its limits by this much. */
const OVERSHOOT = 1.1;

/** Sweeps can be late, and clocks are corrected by a little. */
const SLACK_MS = 60_000;

/** A full disk asks often what a period would free, and each answer takes reads. */
const WEIGHED_FOR_MS = 5_000;

export class LossForecast {
  constructor(private readonly broker: Pick<Broker, "context" | "deletions">) {}

  async isEmpty(data: LimitedData): Promise<boolean> {
    const holds = (name: LimitName) => data.has({}, name);
    return (await this.#where(data, namesOf(data.wanted), holds, true)).length === 0;
  }

  /**
   * Returns those of `names` that would delete some of the present data within a time. Data with a time
   * in the future has an unknown age, so it counts, and so does data that cannot be read.
   */
  within(data: LimitedData, names: readonly LimitName[], ms: number): Promise<LimitName[]> {
    const now = toMilliseconds(this.broker.context.clock.wall());
    return this.#where(data, names, async (name) => {
      const limit = ageLimitOf(data.wanted, name);
      if (name === "retentionBytes") return data.bytes!() > limit;
      return await data.has({ to: now + ms - limit }, name) ||
        await data.has({ from: now + SLACK_MS }, name);
    }, true);
  }

  /**
   * Returns the limits that the last run cannot have had, because it would have deleted data that is
   * still there. What has expired since, as on a site that was switched off, proves nothing.
   * @param ranUntil returns a time at which the broker still ran
   */
  changedSinceLastRun(data: LimitedData, ranUntil: () => Promise<number>): Promise<LimitName[]> {
    const wall = this.broker.context.clock.wall();
    const from = toMilliseconds(datedFrom(wall));
    // Old data is normal where it goes only for lack of room.
    const names = narrowed(data.wanted, {}).filter((name) => !isYield(name));
    return this.#where(data, names, async (name) => {
      const most = Math.ceil(OVERSHOOT * data.wanted[name]!);
      if (name === "retentionBytes") return data.bytes!() > most;
      const expiredAt = (at: number): SearchedTimes => ({ from, to: at - most - SLACK_MS });
      // The first read spares most starts the search for that time.
      return await data.has(expiredAt(toMilliseconds(wall)), name) &&
        await data.has(expiredAt(await ranUntil()), name);
    }, false);
  }

  /** Returns a function that estimates the bytes which `names` would free now. Unreadable data frees none. */
  weigher(data: LimitedData, names: readonly LimitName[]): () => Promise<number> {
    const { deletions, context: { clock } } = this.broker;
    const weigh = async () => {
      let bytes = 0;
      for (const name of names.filter((name) => name !== "retentionBytes")) {
        const to = toMilliseconds(clock.wall()) - ageLimitOf(data.wanted, name);
        await data.bytesBefore(to, name)
          .then((more) => bytes += more, (error) => deletions.failed(data.provider, error));
      }
      return bytes;
    };
    let last = { at: -Infinity, bytes: Promise.resolve(0) };
    return async () => {
      if (clock.monotonic() - last.at >= WEIGHED_FOR_MS) {
        last = { at: Infinity, bytes: weigh().finally(() => last.at = clock.monotonic()) };
      }
      const beyond = names.includes("retentionBytes")
        ? data.bytes!() - data.wanted.retentionBytes!
        : 0;
      return Math.max(beyond, await last.bytes);
    };
  }

  async #where(
    { provider }: LimitedData,
    names: readonly LimitName[],
    test: (name: LimitName) => Promise<boolean>,
    ifUnreadable: boolean,
  ): Promise<LimitName[]> {
    const found: LimitName[] = [];
    for (const name of names) {
      const holds = await test(name).catch((error) => {
        this.broker.deletions.failed(provider, error);
        return ifUnreadable;
      });
      if (holds) found.push(name);
    }
    return found;
  }
}
