import type { Channel } from "../broker/channels/channel.ts";
import type { Context } from "../broker/context.ts";
import { topicLevelOf } from "../broker/presence/reports.ts";
import type { Publisher } from "../broker/publishing/publish.ts";
import type { Routes } from "../broker/routes.ts";
import { BROKER_RULE } from "../config/checks/alerts.ts";
import type { Configuration } from "../config/configuration.ts";
import type { Ingest } from "../ingest/ingest.ts";
import { errorText } from "../platform/log/log.ts";
import { memory } from "../platform/memory/account.ts";
import { toMilliseconds } from "../platform/time/clock.ts";
import type { Timer } from "../platform/time/timers.ts";
import type { Provider } from "../storage/contract.ts";
import { ALERTS } from "../topics/filter.ts";
import { Hearing } from "./hearing.ts";
import { AlertJournal } from "./journal.ts";
import { type AlertMessage, alertTopicOf } from "./messages.ts";
import { removeResolved, retainAgain, retainedFiring } from "./retained.ts";
import { ALERTS_HOLDER, deviceBytes, TableRules } from "./table_rules.ts";
import { type DeviceNote, RuleWatch, type WatchClock, type WatchedDevice } from "./watch.ts";

const TICK_MS = 1_000;

/** If a tick comes this late, the process has stood still, and could not have heard a device. */
const STALL_MS = 5_000;

const SWEEP_MS = 3_600_000;

/** A problem of the broker becomes an alert when it has lasted this long. */
const PROBLEM_MS = 60_000;

/** How long a start waits for the stored rows, and a stop for the last changes. */
const PATIENCE_MS = 5_000;

/** The parts of the broker that alerts use. */
export interface AlertsCore {
  readonly context: Context;
  readonly publisher: Publisher;
  readonly routes: Routes<Channel>;
  readonly providers: ReadonlyMap<string, Provider>;
}

/** What is known of one thing that can go wrong in the broker. */
export interface BrokerFinding {
  readonly kind: string;
  readonly subject: string;
  /** What is wrong. Undefined if it is not yet known whether anything is. */
  readonly text?: string;
}

/** A firing alert, with what an operator needs to find its plot. */
export interface FiringAlert extends AlertMessage {
  /** Undefined for a problem of the broker. */
  readonly table?: string;
  readonly value_column?: string;
  readonly by_column?: string;
}

/** Assembles the rules, the broker's own alerts and the journal, and gives them their time. */
export class Alerts {
  readonly tables: TableRules;
  readonly #clock: WatchClock;
  readonly #hearing: Hearing;
  #own: RuleWatch | undefined;
  /** The notes of earlier runs, until the first `configure` hands them to the rules. */
  #stored: DeviceNote[] | undefined;
  #deafMs = 0;
  #hearingSince = 0;
  #tickedAt: number;
  #retentionMs = Infinity;
  #tick: Timer | undefined;
  #sweep: Timer | undefined;
  #stopped = false;

  private constructor(
    private readonly core: AlertsCore,
    readonly journal: AlertJournal,
    provider: Provider,
    ingest: () => Ingest | undefined,
    notes: ReadonlyMap<string, unknown>,
  ) {
    const { context, context: { clock } } = core;
    this.#hearing = new Hearing(context, core.providers, provider);
    this.#tickedAt = clock.monotonic();
    this.#clock = {
      monotonic: () => clock.monotonic(),
      listening: () => clock.monotonic() - this.#deafMs,
      unbrokenMs: () => clock.monotonic() - this.#hearingSince,
      wall: () => toMilliseconds(clock.wall()),
    };
    const judged = notes.entries().filter(([key]) => key.startsWith("rule/"))
      .map(([key, condition]) => [key.slice("rule/".length), condition] as const);
    const store = () => ingest()!.waiting.commit().then(() => ingest()!.store);
    this.tables = new TableRules(context, journal, this.#clock, store, new Map(judged));
    this.#stored = [...notes].filter(([key, note]) => key.startsWith("device/") && note)
      .map(([, note]) => note as DeviceNote);
  }

  /**
   * Reads what earlier runs have stored. Call `configure` and then `start` afterwards.
   * @throws StorageFailure
   */
  static async open(
    core: AlertsCore,
    configuration: Configuration,
    ingest: () => Ingest | undefined,
  ): Promise<Alerts> {
    const { context, publisher, providers } = core;
    // The notes are committed ahead of the rows that cause them only if both share a database.
    const first = providers.get(configuration.ingest?.storage ?? configuration.retained.storage)!;
    const databases = [...providers.keys()].sort().map((name) => providers.get(name)!)
      .filter(({ kind }) => kind !== "memory");
    const provider = first.kind === "memory" ? databases.at(0) ?? first : first;
    const { journal, notes } = await AlertJournal.open(
      context,
      publisher,
      provider,
      databases.length <= 1,
    );
    journal.mayBeReplaced = () =>
      databases.some(({ lost, unconfirmed }) => lost || configuration.standby && unconfirmed);
    const alerts = new Alerts(core, journal, provider, ingest, notes);
    memory.add({
      name: ALERTS_HOLDER,
      measure: (report) => {
        let bytes = 0;
        for (const { devices } of alerts.watches) {
          for (const device of devices.values()) bytes += deviceBytes(device);
        }
        report(bytes, "broker", ALERTS_HOLDER);
      },
    });
    return alerts;
  }

  get watches(): RuleWatch[] {
    return [...Array.from(this.tables.all, ({ watch }) => watch), ...this.#own ? [this.#own] : []];
  }

  /**
   * Puts the rules in force. Resolves when they have read the stored rows, or after a while.
   * @param routedSince the monotonic time before which no device's silence counts
   */
  configure({ alerts, retained, brokerId }: Configuration, routedSince: number): Promise<void> {
    const { journal, tables } = this;
    this.#hearingSince = Math.max(this.#hearingSince, routedSince);
    tables.configure(alerts?.rules ?? []);
    if (!alerts?.broker) this.#own = void this.#own?.close("alerts.broker was switched off");
    else {
      const sentence = ({ value }: WatchedDevice, firing: boolean) =>
        `${brokerId} ${firing ? "reports" : "no longer reports"}: ${value}`;
      const terms = { forMs: PROBLEM_MS, sentence };
      this.#own ??= new RuleWatch(BROKER_RULE, "", terms, journal, this.#clock);
    }
    const isStart = this.#stored !== undefined;
    if (isStart) this.#restore(this.#stored!);
    const retentionMs = retained.retentionPeriodMs ?? Infinity;
    if (retentionMs !== this.#retentionMs && this.#sweep !== undefined) this.#sweepIn(0);
    this.#retentionMs = retentionMs;
    const caughtUp = tables.catchUp(isStart);
    journal.flush();
    return this.#patiently(caughtUp);
  }

  #restore(notes: readonly DeviceNote[]): void {
    this.#stored = undefined;
    const groups = Map.groupBy(notes, ({ rule, subject }) => `${rule} ${subject}`);
    for (const ofRule of groups.values()) {
      const [{ rule, subject }] = ofRule;
      const named = this.watches.find(({ name }) => name === rule);
      const watch = named?.subject === subject
        ? named
        : new RuleWatch(rule, subject, { sentence: () => "" }, this.journal, this.#clock);
      for (const note of ofRule) watch.restore(note);
      if (watch !== named) watch.close(`the rule was ${named ? "changed" : "removed"}`);
    }
  }

  /** Begins to count time and to publish. Call it once the sessions are restored. */
  async start(): Promise<void> {
    this.journal.start();
    this.#tickLater();
    await this.#patiently(this.#sweepNow());
  }

  #tickLater(): void {
    this.#tick = this.core.context.timers.after(TICK_MS, () => {
      this.#tickLater();
      const { journal } = this;
      const now = this.#clock.monotonic();
      const isDeaf = this.#hearing.isDeaf(journal.failing);
      if (isDeaf || now - this.#tickedAt > STALL_MS) {
        this.#deafMs += now - this.#tickedAt;
        this.#hearingSince = now;
      }
      this.#tickedAt = now;
      for (const watch of this.watches) watch.tick();
      journal.flush();
      journal.retry();
    }, "roughly");
  }

  /** Takes all that is wrong in the broker. What is not listed is well. */
  found(findings: readonly BrokerFinding[]): void {
    const watch = this.#own;
    if (watch === undefined) return;
    const texts = new Map<string, string | undefined>();
    for (const { kind, subject, text } of findings) {
      const topic = `${kind}/${topicLevelOf(subject, true)}`;
      texts.set(topic, texts.get(topic) ?? text);
    }
    for (const device of watch.devices.values()) {
      // What is not known keeps an alert firing, but does not make it fire.
      const stays = device.active ? texts.has(device.topic) : texts.get(device.topic);
      if (device.holds && !stays) watch.judge(device, false);
    }
    for (const [topic, value] of texts) {
      const reading = { topic, value, time: 0 };
      if (value) watch.report(watch.find(reading) ?? watch.add(reading), reading, true);
    }
    this.journal.flush();
  }

  firing(): FiringAlert[] {
    const ofTables = [...this.tables.all].flatMap(({ rule: { table, value, by }, watch }) =>
      watch.firing().map((alert) => (
        { ...alert, table, value_column: value?.name, by_column: by?.name }
      ))
    );
    return [...this.#own?.firing() ?? [], ...ofTables];
  }

  #sweepIn(delayMs: number): void {
    this.#sweep?.cancel();
    if (this.#stopped) return;
    this.#sweep = this.core.context.timers.after(delayMs, () => void this.#sweepNow());
  }

  async #sweepNow(): Promise<void> {
    const { context: { clock, log }, publisher, routes } = this.core;
    const channels = routes.touched(`${ALERTS}#`).filter((channel) => channel.kind === "latest");
    try {
      await this.#correctRetained();
      for (
        const store of [
          publisher.destinations.retained,
          ...channels.map(({ store }) => store),
        ]
      ) {
        await removeResolved(store, clock.wall());
      }
    } catch (error) {
      if (this.#stopped) return;
      log.error("cannot tidy the retained states of alerts", { error: errorText(error) });
    }
    this.#sweepIn(Math.min(SWEEP_MS, this.#retentionMs / 4));
  }

  /** Makes the retained messages say "firing" for exactly the alerts that are. */
  async #correctRetained(): Promise<void> {
    const { journal, core: { publisher, routes, context: { clock } } } = this;
    const firing = () =>
      new Map(
        this.watches.flatMap((watch) => watch.firing())
          .map((alert) => [alertTopicOf(alert.rule, alert), alert]),
      );
    const [before, changes] = [firing(), journal.count];
    const wasQuiet = journal.waiting === 0;
    const retained = await retainedFiring(publisher.destinations.retained, clock.wall());
    const writes = [];
    for (const [topic, alert] of firing()) {
      if (before.get(topic) !== alert || journal.isBusy(topic) || routes.holder(topic)) continue;
      if ((retained.get(topic)?.ageMs ?? Infinity) < this.#retentionMs / 2) continue;
      writes.push(retainAgain(publisher, topic, alert, clock.wall()));
    }
    // These states have lost their notes, for example because the tables were moved.
    for (const [topic, { message }] of wasQuiet && journal.count === changes ? retained : []) {
      if (before.has(topic) || routes.holder(topic)) continue;
      const watch = new RuleWatch(message.rule, "", { sentence: () => "" }, journal, this.#clock);
      const device = Object.assign(watch.add(message), { announced: message });
      watch.end(device, "the broker has lost its state");
    }
    journal.flush();
    await Promise.all(writes);
  }

  /** Publishes what is due. The next start publishes what is left, or comes later. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#tick?.cancel();
    this.#sweep?.cancel();
    this.tables.stop();
    this.#tellOfLostStorage();
    await this.#patiently(this.journal.quiet());
    this.journal.stop();
  }

  /** A broker that has lost a database for good exits, and so cannot wait for the usual minute. */
  #tellOfLostStorage(): void {
    const watch = this.#own;
    for (const [name, { lost }] of this.core.providers) {
      if (lost === undefined || watch === undefined) continue;
      const value = `Storage ${name} is lost, and the broker stops: ${lost}`;
      const reading = { topic: `storage/${topicLevelOf(name, true)}`, value, time: 0 };
      watch.configure({ ...watch.terms, forMs: 0 });
      watch.report(watch.find(reading) ?? watch.add(reading), reading, true);
    }
  }

  async #patiently(work: Promise<void>): Promise<void> {
    const late = Promise.withResolvers<void>();
    const timer = this.core.context.timers.after(PATIENCE_MS, late.resolve);
    await Promise.race([work, late.promise]);
    timer.cancel();
  }
}
