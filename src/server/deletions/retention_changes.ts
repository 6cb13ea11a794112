/**
 * Decides at a start and at a reload which retention limits apply. With `delay_deletions`, a narrower
 * limit waits, and the earlier one applies meanwhile. It waits even if it would delete nothing yet,
 * and becomes a problem once there is data that it would delete at the end of the wait.
 */
import { isDeepStrictEqual } from "node:util";
import type { Broker } from "../../broker/broker.ts";
import type { LimitName, RetentionLimits } from "../../broker/deletions/applied_limits.ts";
import {
  type DelayedDeletion,
  DELETION_DELAY_MS,
} from "../../broker/deletions/delayed_deletions.ts";
import type { Configuration } from "../../config/configuration.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import type { Provider } from "../../storage/contract.ts";
import { APPLIED_LIMITS } from "../../storage/notes/broker_kinds.ts";
import { OPERATIONS_NOTES } from "../../storage/notes/rows.ts";
import { hasEarlierStore } from "../../storage/opening/earlier_store.ts";
import { LossForecast } from "./forecast.ts";
import { type LimitedData, limitedDataOf, newestValue } from "./limited_data.ts";
import { lossInWords, narrowed, widened } from "./limits.ts";
import { StoredLimits } from "./stored_limits.ts";

/** A database that takes no writes must not hold up a start or a reload. */
const STORE_WAIT_MS = 2_000;

interface LimitsChange {
  readonly data: LimitedData;
  /** The limits that must apply until the wait is over. */
  readonly earlier: RetentionLimits;
  /** The limits of the file that would delete something then. */
  readonly losing: readonly LimitName[];
  readonly isImported?: true;
}

export class RetentionChanges {
  readonly #stored = new Map<Provider, StoredLimits>();
  /** The file's limits as they were last judged, by subject. */
  readonly #wanted = new Map<string, RetentionLimits>();
  readonly #forecast: LossForecast;
  #applying: Promise<void> | undefined;

  /** @param applyToTables makes the tables read the applied limits again */
  constructor(private readonly broker: Broker, private readonly applyToTables: () => void) {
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
    }
    (await this.prepare(configuration))();
    broker.retention.apply(broker.configuration);
    await this.store();
  }

  /**
   * Returns the function that sets the applied limits for `next`, whose stores and tables must be open.
   * @param isConfirmed true if the operator has agreed to what this change deletes
   */
  async prepare(next: Configuration, isConfirmed = false): Promise<() => void> {
    const isOn = next.storage.delayDeletions;
    const byProvider = Map.groupBy(limitedDataOf(next, this.broker.providers), (it) => it.provider);
    const changes: LimitsChange[] = [];
    for (const [provider, all] of byProvider) {
      if (isOn) await provider.addStores(all.flatMap(({ unopened }) => unopened ?? []));
      let searched: Promise<number> | undefined;
      const ranUntil = () => searched ??= this.#lastStored(all, next);
      for (const data of all) {
        const before = this.#wanted.get(data.subject);
        if (isDeepStrictEqual(before, data.wanted)) continue;
        // The page does not ask about a period that grows, even if it is still below the applied one.
        const isAgreed = isConfirmed && narrowed(data.wanted, before ?? {}).length > 0;
        const earlier = isOn && !isAgreed ? await this.#earlier(data, ranUntil) : data.wanted;
        const names = narrowed(data.wanted, earlier);
        const losing = await this.#forecast.within(data, names, this.#leftMs(data));
        const isImported = names.length > 0 && await this.#isImported(data) || undefined;
        changes.push({ data, earlier, losing, isImported });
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

  /** Returns true if the wait is that of an import into a table that was new to the broker. */
  async #isImported({ subject, provider, isImported }: LimitedData): Promise<boolean | void> {
    const entry = this.#stored.get(provider)!.entries.get(subject);
    if (entry !== undefined) return entry.isImported;
    return await isImported?.().catch((error) => this.broker.deletions.failed(provider, error));
  }

  /** Unlike the time of a file, the times of the data are not changed by a copy or a salvage. */
  async #lastStored(all: readonly LimitedData[], { operations }: Configuration): Promise<number> {
    const to = toMilliseconds(this.broker.context.clock.wall()) + 1;
    let last = operations ? await newestValue(all[0].provider.latest(OPERATIONS_NOTES), to) : 0;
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
    const wait = names.length > 0 ? { wanted, leftMs: this.#leftMs(data) } : undefined;
    this.#wanted.set(subject, wanted);
    this.#stored.get(provider)!.entries.set(subject, { applied, wait, isImported });
    limits.set(subject, applied);
    if (wait === undefined) deletions.cancel(subject);
    else deletions.begin(this.#deletionOf(change, applied), wait.leftMs);
  }

  #deletionOf(
    { data, losing, isImported }: LimitsChange,
    applied: RetentionLimits,
  ): DelayedDeletion {
    const { subject, provider, wanted } = data;
    const stored = this.#stored.get(provider)!;
    const names = narrowed(wanted, applied);
    const loses = (name: LimitName) =>
      name === "retentionBytes" ? data.bytes!() > wanted[name]! : losing.includes(name);
    return {
      subject,
      provider,
      loses: () =>
        names.filter(loses).map((name) => lossInWords(data, name)).join(", and ") || undefined,
      isFirstLimit: isImported,
      frees: this.#forecast.weigher(data, names),
      room: () => data.room?.(applied),
      checkpoint: async (leftMs) => {
        stored.entries.set(subject, { applied, wait: { wanted, leftMs }, isImported });
        await stored.store();
        const stillWaits = this.broker.deletions.leftMs(subject) !== undefined;
        if (stillWaits) losing = await this.#forecast.within(data, names, leftMs);
      },
      end: async () => {
        this.#apply({ data, earlier: wanted, losing: [] });
        await this.#applySoon();
        await stored.store();
      },
    };
  }

  /** Waits that end together start the sweeps once. */
  #applySoon(): Promise<void> {
    return this.#applying ??= Promise.resolve().then(() => {
      this.#applying = undefined;
      this.broker.retention.apply(this.broker.configuration);
      this.applyToTables();
    });
  }
}
