/**
 * Decides at a start and at a reload which retention limits apply. With `delay_deletions`, a narrower
 * limit waits, and the earlier one applies meanwhile. It waits even if it would delete nothing yet,
 * and becomes a problem once there is data that it would delete at the end of the wait. After a long gap,
 * the periods that would delete something wait in the same way, and none applies meanwhile.
 */
import { isDeepStrictEqual } from "node:util";
import type { Broker } from "../../broker/broker.ts";
import type { LimitName, RetentionLimits } from "../../broker/deletions/applied_limits.ts";
import {
  type DelayedDeletion,
  DELETION_DELAY_MS,
} from "../../broker/deletions/delayed_deletions.ts";
import { hasGapClosed } from "../../broker/deletions/long_gap.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import type { Provider } from "../../storage/contract.ts";
import { APPLIED_LIMITS } from "../../storage/notes/broker_kinds.ts";
import { OPERATIONS_NOTES } from "../../storage/notes/rows.ts";
import { hasEarlierStore } from "../../storage/opening/earlier_store.ts";
import { LossForecast } from "./forecast.ts";
import { LastRun } from "./last_run.ts";
import { type LimitedData, limitedDataOf, newestValue } from "./limited_data.ts";
import { isYield, lossInWords, narrowed, periodKeyOf, widened } from "./limits.ts";
import { RoomKeeper } from "./room/room_keeper.ts";
import { type LimitsEntry, StoredLimits } from "./stored_limits.ts";

/** A database that takes no writes must not hold up a start or a reload. */
const STORE_WAIT_MS = 2_000;

interface LimitsChange {
  readonly data: LimitedData;
  /** The limits that must apply until the wait is over. */
  readonly earlier: RetentionLimits;
  /** The limits of the file that would delete something then. */
  readonly losing: readonly LimitName[];
  readonly isImported?: true;
  readonly gap?: LimitsEntry["gap"];
  /** The time that is left of the wait, if the stored one does not tell. */
  readonly leftMs?: number;
}

export class RetentionChanges {
  /** By the name of their provider. */
  readonly keepers = new Map<string, RoomKeeper>();
  readonly #stored = new Map<Provider, StoredLimits>();
  readonly #runs: LastRun[] = [];
  /** The file's limits as they were last judged, by subject. */
  readonly #wanted = new Map<string, RetentionLimits>();
  readonly #forecast: LossForecast;
  #applying: Promise<void> | undefined;

  constructor(private readonly broker: Broker, private readonly tables: () => Ingest | undefined) {
    this.#forecast = new LossForecast(broker);
  }

  /** Call it before this run stores or deletes anything. */
  async start(configuration: Configuration): Promise<void> {
    const { broker } = this;
    for (const provider of broker.providers.values()) {
      const isKept = hasEarlierStore(provider, configuration.storage, APPLIED_LIMITS.store);
      const stored = new StoredLimits(provider, broker, isKept);
      this.#stored.set(provider, stored);
      await stored.load();
      const run = new LastRun(provider, broker, () => stored.isKept);
      this.#runs.push(run);
      if (configuration.storage.delayDeletions) await this.#findGap(provider, run, configuration);
      const keeper = new RoomKeeper(provider, broker, this.tables);
      this.keepers.set(provider.name, keeper);
      if (isKept) await keeper.yielded.load();
    }
    (await this.prepare(configuration, false, broker.deletions.gaps))();
    broker.retention.apply(broker.configuration);
    await this.store();
  }

  async #findGap(provider: Provider, run: LastRun, configuration: Configuration): Promise<void> {
    const from = await run.findGap(async (to) => {
      const all = [...limitedDataOf(configuration, this.broker.providers)]
        .filter((data) => data.provider === provider);
      await provider.addStores(all.flatMap(({ unopened }) => unopened ?? []));
      return await this.#lastStored(provider, all, configuration, to);
    });
    if (from !== undefined) this.broker.deletions.gaps.set(provider, from);
  }

  /** Call it when the sessions are restored. It never rejects. */
  async running(): Promise<void> {
    await endsWithin(Promise.all(this.#runs.map((run) => run.start())), STORE_WAIT_MS);
  }

  /** Call it when the clock was set. */
  followStep(): void {
    this.broker.deletions.followStep();
    for (const run of this.#runs) void run.note();
  }

  /** It never rejects. */
  async stop(): Promise<void> {
    await endsWithin(Promise.all(this.#runs.map((run) => run.stop())), STORE_WAIT_MS);
  }

  /**
   * Returns the function that sets the applied limits for `next`, whose stores and tables must be open.
   * @param isConfirmed true if the operator has agreed to what this change deletes
   * @param gaps the long gaps that a start follows
   */
  async prepare(
    next: Configuration,
    isConfirmed = false,
    gaps?: ReadonlyMap<Provider, number>,
  ): Promise<() => void> {
    const isOn = next.storage.delayDeletions;
    const byProvider = Map.groupBy(limitedDataOf(next, this.broker.providers), (it) => it.provider);
    const changes: LimitsChange[] = [];
    for (const [provider, all] of byProvider) {
      if (isOn) await provider.addStores(all.flatMap(({ unopened }) => unopened ?? []));
      let searched: Promise<number> | undefined;
      const ranUntil = () => searched ??= this.#lastStored(provider, all, next);
      for (const data of all) {
        const before = this.#wanted.get(data.subject);
        if (isDeepStrictEqual(before, data.wanted)) continue;
        // The page does not ask about a period that grows, even if it is still below the applied one.
        const isAgreed = isConfirmed && narrowed(data.wanted, before ?? {}).length > 0;
        const { earlier, gap } = isOn && !isAgreed
          ? await this.#withGap(data, await this.#earlier(data, ranUntil), gaps?.get(provider))
          : { earlier: data.wanted, gap: undefined };
        const names = narrowed(data.wanted, earlier);
        const losing = await this.#forecast.within(data, names, this.#leftMs(data));
        const isImported = names.length > 0 && await this.#isImported(data) || undefined;
        changes.push({ data, earlier, losing, isImported, gap });
      }
    }
    return () => {
      for (const change of changes) this.#apply(change);
      // The buffer of a bridge that a reload removes is no longer trimmed.
      const subjects = new Set([...byProvider.values()].flat().map(({ subject }) => subject));
      for (const subject of new Set(this.#wanted.keys()).difference(subjects)) {
        this.#wanted.delete(subject);
        this.broker.deletions.cancel(subject);
      }
      for (const [provider, stored] of this.#stored) {
        stored.markFormer(new Set(byProvider.get(provider)?.map(({ subject }) => subject)));
        stored.isKnown = true;
        stored.isKept ||= isOn;
        this.keepers.get(provider.name)!.configure(byProvider.get(provider) ?? []);
      }
    };
  }

  /** Call it after a change is applied. It never rejects. */
  async store(): Promise<void> {
    const writes = Array.from(this.#stored.values(), (stored) => stored.store());
    await endsWithin(Promise.all(writes), STORE_WAIT_MS);
  }

  async #earlier(data: LimitedData, ranUntil: () => Promise<number>): Promise<RetentionLimits> {
    const { wanted } = data;
    const { entries, isKnown } = this.#stored.get(data.provider)!;
    const entry = entries.get(data.subject);
    if (entry !== undefined) {
      // A new channel or table may have the name of one that was dropped.
      return entry.isFormer && await this.#forecast.isEmpty(data) ? wanted : entry.applied;
    }
    const lifted = isKnown
      ? await this.#forecast.within(data, narrowed(wanted, {}), DELETION_DELAY_MS)
      : await this.#forecast.changedSinceLastRun(data, ranUntil);
    return widened(wanted, lifted);
  }

  /**
   * Lifts the periods that would delete something after a long gap. The time of a wait that has begun
   * stays as it is, so that a board which always starts after a gap still gets to delete.
   * @param from undefined unless this is a start after a long gap
   */
  async #withGap(
    data: LimitedData,
    earlier: RetentionLimits,
    from: number | undefined,
  ): Promise<Pick<LimitsChange, "earlier" | "gap">> {
    let { gap } = this.#stored.get(data.provider)!.entries.get(data.subject) ?? {};
    if (gap !== undefined && hasGapClosed(gap.from, this.broker.context.clock)) {
      [earlier, gap] = [gap.applied, undefined];
    }
    if (from === undefined) return { earlier, gap };
    const periods = narrowed(data.wanted, {}).filter((name) => name !== "retentionBytes");
    const lifted = await this.#forecast.within(data, periods, DELETION_DELAY_MS);
    if (lifted.length > 0) gap ??= { from, applied: earlier };
    // A short period of the last run would otherwise make the wait look needless.
    if (lifted.some(isYield)) lifted.push("retentionPeriodMs");
    return { earlier: widened(earlier, lifted), gap };
  }

  /** Returns true if the wait is that of an import into a table that was new to the broker. */
  async #isImported({ subject, provider, isImported }: LimitedData): Promise<boolean | void> {
    const entry = this.#stored.get(provider)!.entries.get(subject);
    if (entry !== undefined) return entry.isImported;
    return await isImported?.().catch((error) => this.broker.deletions.failed(provider, error));
  }

  /** Unlike the time of a file, the times of the data are not changed by a copy or a salvage. */
  async #lastStored(
    provider: Provider,
    all: readonly LimitedData[],
    { operations }: Configuration,
    to = toMilliseconds(this.broker.context.clock.wall()) + 1,
  ): Promise<number> {
    let last = operations ? await newestValue(provider.latest(OPERATIONS_NOTES), to) : 0;
    for (const data of all) last = Math.max(last, await data.newest?.(to) ?? 0);
    return last;
  }

  /** Only a further shortening, or the return of former data, begins a wait again. */
  #leftMs({ subject, provider, wanted }: LimitedData): number {
    const { wait, isFormer } = this.#stored.get(provider)!.entries.get(subject) ?? {};
    if (!wait || isFormer || narrowed(wanted, wait.wanted).length > 0) return DELETION_DELAY_MS;
    return this.broker.deletions.leftMs(subject) ?? wait.leftMs;
  }

  #apply(change: LimitsChange): void {
    const { data, data: { subject, provider, wanted }, earlier, isImported } = change;
    const { deletions, retention: { limits } } = this.broker;
    const names = narrowed(wanted, earlier);
    const applied = widened(wanted, names, earlier);
    const leftMs = change.leftMs ?? this.#leftMs(data);
    const wait = names.length > 0 ? { wanted, leftMs } : undefined;
    this.#wanted.set(subject, wanted);
    this.#stored.get(provider)!.entries.set(subject, {
      applied,
      wait,
      isImported,
      gap: wait && change.gap,
    });
    limits.set(subject, applied);
    if (wait === undefined) deletions.cancel(subject);
    else deletions.begin(this.#deletionOf(change, applied), wait.leftMs);
  }

  #deletionOf(
    { data, losing, isImported, gap }: LimitsChange,
    applied: RetentionLimits,
  ): DelayedDeletion {
    const { subject, provider, wanted } = data;
    const stored = this.#stored.get(provider)!;
    const names = narrowed(wanted, applied);
    const keeper = this.keepers.get(provider.name)!;
    const changed = gap === undefined ? names : narrowed(wanted, gap.applied);
    // Deletion markers are nobody's data, so those that only a gap has aged wait without an alert.
    const told = names.filter((name) =>
      name !== "deletionRetentionPeriodMs" || changed.includes(name)
    );
    const loses = (name: LimitName) =>
      name === "retentionBytes"
        ? data.bytes!() > wanted[name]!
        : losing.includes(name) && (!isYield(name) || keeper.needsRoomOf(subject));
    const goOn = async (change: LimitsChange) => {
      this.#apply(change);
      await this.#applySoon();
      await stored.store();
    };
    return {
      subject,
      provider,
      gap: gap && {
        from: gap.from,
        key: changed.length === 0 ? periodKeyOf(data) : undefined,
        close: (leftMs) => goOn({ data, earlier: gap.applied, losing, isImported, leftMs }),
      },
      loses: () =>
        [...new Set(told.filter(loses).map((name) => lossInWords(data, name)))].join(", and ") ||
        undefined,
      onlyYields: () => told.filter(loses).every(isYield),
      isFirstLimit: isImported,
      frees: this.#forecast.weigher(data, names),
      room: () => data.room?.(applied),
      checkpoint: async (leftMs) => {
        stored.entries.set(subject, { applied, wait: { wanted, leftMs }, isImported, gap });
        await stored.store();
        const stillWaits = this.broker.deletions.leftMs(subject) !== undefined;
        if (stillWaits) losing = await this.#forecast.within(data, names, leftMs);
      },
      end: () => goOn({ data, earlier: wanted, losing: [] }),
    };
  }

  /** Waits that end together start the sweeps once. */
  #applySoon(): Promise<void> {
    return this.#applying ??= Promise.resolve().then(() => {
      this.#applying = undefined;
      this.broker.retention.apply(this.broker.configuration);
      this.tables()?.applyLimits();
      for (const keeper of this.keepers.values()) keeper.waitEnded();
    });
  }
}
