import type { Channel } from "../broker/channels/channel.ts";
import type { Context } from "../broker/context.ts";
import type { DelayedDeletions } from "../broker/deletions/delayed_deletions.ts";
import { spareBytes } from "../broker/deletions/room_watch.ts";
import type { Sessions } from "../broker/lifecycle/sessions.ts";
import { ownTopicOf } from "../broker/topic_level.ts";
import type { Publisher, PublishRequest } from "../broker/publishing/publish.ts";
import { UrgentPublish } from "../broker/publishing/urgent_publish.ts";
import type { Routes } from "../broker/routes.ts";
import { BROKER_RULE } from "../config/checks/alerts.ts";
import type { Configuration } from "../config/configuration.ts";
import type { Ingest } from "../ingest/ingest.ts";
import { errorText } from "../platform/log/log.ts";
import { memory } from "../platform/memory/account.ts";
import { toMilliseconds } from "../platform/time/clock.ts";
import type { ClockStep } from "../platform/time/stepping_clock.ts";
import type { Timer } from "../platform/time/timers.ts";
import type { Provider } from "../storage/contract.ts";
import { ALERTS, matches } from "../topics/filter.ts";
import { withBridgedRows } from "./bridged_rules.ts";
import { deviceBytes, type DeviceNote, stateOf, type WatchedDevice } from "./device.ts";
import { Hearing } from "./hearing.ts";
import { AlertHistory } from "./history.ts";
import { AlertJournal, type StoredAlerts, TIME_NOTE } from "./journal.ts";
import { LinkOutages } from "./link_outages.ts";
import { LossNotes } from "./loss_notes.ts";
import { type AlertMessage, alertTopicOf } from "./messages.ts";
import type { MutedAlert } from "./mutes.ts";
import type { DeviceName } from "./readings.ts";
import { removeResolved, removeTest, retainAgain, retainedFiring } from "./retained.ts";
import { CHECKPOINT_MS, RunningTime } from "./running_time.ts";
import { Senders } from "./senders.ts";
import { ALERTS_HOLDER } from "./table_rule.ts";
import { TableRules } from "./table_rules.ts";
import { TEST_LASTS_MS, testAlert } from "./test_alert.ts";
import { RuleWatch } from "./watch.ts";
import type { WatchDependencies } from "./watch_terms.ts";
import { endsWithin } from "../platform/async/waiting.ts";

const TICK_MS = 1_000;

const SWEEP_MS = 3_600_000;

/** A problem of the broker becomes an alert when it has lasted this long. */
const PROBLEM_MS = 60_000;

/** How long a start waits for the stored rows, and a stop for the last changes. */
const TIMEOUT_MS = 5_000;

/** The parts of the broker that alerts use. */
export interface AlertsCore {
  readonly context: Context;
  readonly publisher: Publisher;
  readonly sessions: Sessions;
  readonly routes: Routes<Channel>;
  readonly providers: ReadonlyMap<string, Provider>;
  readonly deletions: Pick<DelayedDeletions, "outcomeOf">;
  readonly peers: { readonly gateways: { readonly size: number } };
}

/** What is known of one thing that can go wrong in the broker. */
export interface BrokerFinding {
  readonly kind: string;
  readonly subject: string;
  /** What is wrong. Undefined if it is not yet known whether anything is. */
  readonly text?: string;
  /** Replaces `text` in the alert, and may name topics and client ids. */
  readonly namingText?: string;
  /** True for an event, which needs no minute to prove that it lasts. */
  readonly atOnce?: boolean;
  /** True if a lost link explains it, so that it waits for `alerts.outage_grace`. */
  readonly isOutage?: boolean;
  /** A part of the text. An alert that has fired without it is announced again. */
  readonly news?: string;
}

/** A firing alert, with what an operator needs to find its plot. */
export interface FiringAlert extends AlertMessage, Partial<MutedAlert> {
  /** Undefined for a problem of the broker. */
  readonly table?: string;
  readonly value_column?: string;
  readonly by_column?: string;
}

/** Assembles the rules, the broker's own alerts and the journal, and gives them their time. */
export class Alerts {
  readonly tables: TableRules;
  readonly time: RunningTime;
  readonly history: AlertHistory;
  readonly #deps: WatchDependencies;
  readonly #hearing: Hearing;
  readonly #lossNotes: LossNotes;
  readonly #linkOutages = new LinkOutages(PROBLEM_MS);
  #own: RuleWatch | undefined;
  /** The notes of earlier runs, until the first `configure` hands them to the rules. */
  #stored: DeviceNote[] | undefined;
  #checkpointAt: number;
  #hasTimeNote: boolean;
  /** The last text without topics and client ids, by the topic of each of the broker's own alerts. */
  readonly #unnamed = new Map<string, string>();
  #retentionMs = Infinity;
  #tick: Timer | undefined;
  #sweep: Timer | undefined;
  #stopped = false;
  /** Set until the last test has gone out, or has expired. */
  #isTestAwaited: (() => boolean) | undefined;

  private constructor(
    private readonly core: AlertsCore,
    readonly journal: AlertJournal,
    provider: Provider,
    ingest: () => Ingest | undefined,
    notes: StoredAlerts,
    { brokerId, storage }: Configuration,
  ) {
    const { context, context: { clock, log } } = core;
    this.#hearing = new Hearing(context, core.providers, provider);
    this.#lossNotes = new LossNotes(context, journal);
    this.time = new RunningTime(clock, notes.time);
    this.#checkpointAt = this.time.running();
    this.#hasTimeNote = notes.time !== undefined;
    const stalledMs = (clientId: string) =>
      context.counters.waitingClients.stalledMs(clientId, clock.monotonic());
    const settings = storage.providers.get(provider.name)!;
    const spare = () => spareBytes(provider, settings, context);
    const history = this.history = new AlertHistory(journal, this.time, spare);
    const deps = { journal, history, time: this.time, log, brokerId, stalledMs };
    this.#deps = deps;
    const senders = new Senders(clock, (clientId) => core.sessions.get(clientId));
    const store = () => ingest()!.waiting.commit().then(() => ingest()!.store);
    this.tables = new TableRules(context, deps, senders, store, notes.signatures, ingest);
    this.#stored = notes.devices;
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
    const ofTables = configuration.ingest?.storage ?? configuration.storageForTables;
    // A reload may name a provider for future tables that only a restart opens.
    const first = ofTables && providers.get(ofTables) ||
      providers.get(configuration.retained.storage)!;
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
    const alerts = new Alerts(core, journal, provider, ingest, notes, configuration);
    await alerts.#lossNotes.load(provider);
    await alerts.history.load(provider);
    alerts.history.yieldRoom();
    memory.add({
      name: ALERTS_HOLDER,
      measure: (report) => {
        let { bytes } = alerts.history;
        for (const { devices } of alerts.watches) {
          for (const device of devices.values()) bytes += deviceBytes(device);
        }
        report(bytes, "broker", ALERTS_HOLDER);
      },
    });
    return alerts;
  }

  get watches(): RuleWatch[] {
    return [...this.#inForce, ...this.tables.suspended.watches];
  }

  get #inForce(): RuleWatch[] {
    return [...Array.from(this.tables.all, ({ watch }) => watch), ...this.#own ? [this.#own] : []];
  }

  /**
   * Puts the rules in force. Resolves when they have read the stored rows, or after a while.
   * @param routedSince the monotonic time before which no device's silence counts
   */
  configure({ alerts, retained, bridges }: Configuration, routedSince: number): Promise<void> {
    const { journal, tables } = this;
    this.time.routedSince(routedSince);
    const hasGateways = this.core.peers.gateways.size > 0;
    tables.configure(alerts.rules.map((rule) => withBridgedRows(rule, bridges, hasGateways)));
    this.#lossNotes.configure(alerts.broker);
    if (!alerts.broker) {
      this.#own?.close("alerts.broker was switched off");
      this.#own = undefined;
    } else {
      const { brokerId } = this.#deps;
      const outcomeOf = ({ topic }: WatchedDevice) => {
        const outcome = this.core.deletions.outcomeOf(topic);
        return outcome && `${brokerId} ${outcome}`;
      };
      const sentence = (device: WatchedDevice, firing: boolean) =>
        !firing && (device.outcome ?? outcomeOf(device)) ||
        ownSentence(brokerId, `${device.value}`, firing);
      const { repeatIntervalMs, outageGraceMs } = alerts;
      const terms = {
        subjects: [""],
        forMs: PROBLEM_MS,
        repeatIntervalMs,
        outageGraceMs,
        sentence,
        outcomeOf,
        unnamedText: (device: WatchedDevice) => this.#unnamedText(device),
      };
      this.#own ??= new RuleWatch(BROKER_RULE, terms, this.#deps);
      this.#own.configure(terms);
      // A start or a reload may have ended a problem, so periods wait for the next findings.
      this.#own.paused = true;
    }
    const isStart = this.#stored !== undefined;
    if (isStart) this.#restore(this.#stored!);
    const retentionMs = retained.retentionPeriodMs ?? Infinity;
    if (retentionMs !== this.#retentionMs && this.#sweep !== undefined) this.#sweepIn(0);
    this.#retentionMs = retentionMs;
    const caughtUp = tables.catchUp(isStart);
    journal.flush();
    return this.#withTimeout(caughtUp);
  }

  #restore(notes: readonly DeviceNote[]): void {
    this.#stored = undefined;
    const watches = new Map(this.watches.map((watch) => [watch.name, watch]));
    const { suspended } = this.tables;
    for (const note of notes) {
      const watch = watches.get(note.rule);
      if (watch?.isAbout([note.subject, ...note.aliases ?? []])) watch.restore(note);
      else if (!watch && note.rule !== BROKER_RULE && suspended.isAwaited(note.rule)) {
        suspended.keep(note);
      } else this.#end(note, note.announced, `the rule was ${watch ? "changed" : "removed"}`);
    }
    if (watches.size === 0) this.#checkpoint(0);
  }

  /** Deletes a state that no rule in force has, and resolves it if it was announced. */
  #end(state: DeviceNote | AlertMessage, announced: AlertMessage | undefined, why: string): void {
    const isNote = "subject" in state;
    const terms = {
      subjects: [isNote ? state.subject : ""],
      title: announced?.title,
      sentence: () => "",
      unnamedText: (device: WatchedDevice) =>
        state.rule === BROKER_RULE ? this.#unnamedText(device) : undefined,
    };
    const watch = new RuleWatch(state.rule, terms, this.#deps);
    // A message alone does not tell who may see its alert, which so gets no entry in the history.
    watch.end(Object.assign(watch.add(state), isNote ? stateOf(state) : { announced }), why);
  }

  /** Begins to count time and to publish. Call it once the sessions are restored. */
  async start(): Promise<void> {
    this.journal.start();
    this.time.listen();
    this.#tickLater();
    await this.#withTimeout(this.#sweepNow());
  }

  #tickLater(): void {
    this.#tick = this.core.context.timers.after(TICK_MS, () => {
      this.#tickLater();
      this.history.yieldRoom();
      this.#endPeriods();
      if (this.time.running() - this.#checkpointAt >= CHECKPOINT_MS) {
        this.#checkpoint(CHECKPOINT_MS);
      }
      this.journal.flush();
      this.journal.retry();
      if (this.#isTestAwaited?.() === false) {
        this.#isTestAwaited = undefined;
        this.#sweepIn(0);
      }
    }, "roughly");
  }

  #endPeriods(): void {
    this.time.tick(this.#hearing.isOutage(this.journal.failing));
    this.tables.suspended.tick();
    for (const rule of this.tables.all) rule.tick();
    for (const watch of this.watches) watch.tick();
  }

  /** The time is noted last, so that a kill in between makes no period longer. */
  #checkpoint(openMs: number): void {
    this.#checkpointAt = this.time.running();
    this.tables.checkpoint();
    const isNeeded = this.#inForce.map((watch) => watch.checkpoint(openMs)).includes(true) ||
      this.tables.suspended.watches.length > 0;
    if (isNeeded) this.journal.note(TIME_NOTE, this.time.note);
    else if (this.#hasTimeNote) this.journal.note(TIME_NOTE, undefined);
    this.#hasTimeNote = isNeeded;
  }

  /** Takes all that is wrong in the broker. What is not listed is well. */
  found(findings: readonly BrokerFinding[]): void {
    const watch = this.#own;
    if (watch === undefined) return;
    watch.paused = false;
    const texts = new Map<string, string | undefined>();
    const events = new Set<string>();
    const outages = new Set<string>();
    const firing = new Set(watch.firing().map(({ topic }) => topic));
    for (const topic of this.#unnamed.keys()) if (!firing.has(topic)) this.#unnamed.delete(topic);
    for (const { kind, subject, text, namingText, atOnce, isOutage, news } of findings) {
      const topic = ownTopicOf({ kind, subject });
      if (text && texts.get(topic) === undefined) {
        this.#unnamed.set(topic, text);
        if (isOutage) outages.add(topic);
      }
      texts.set(topic, texts.get(topic) ?? namingText ?? text);
      const told = news === undefined ? undefined : watch.find({ topic })?.announced;
      if (atOnce || told && !`${told.value}`.includes(news!)) events.add(topic);
    }
    for (const device of watch.devices.values()) {
      // What is not known keeps an alert firing, but does not make it fire.
      const stays = device.active ? texts.has(device.topic) : texts.get(device.topic);
      if (device.holds && !stays) watch.judge(device, false);
    }
    const { outageGraceMs = 0 } = watch.terms;
    const now = this.time.running();
    for (const [topic, value] of texts) {
      if (!value) continue;
      const device = watch.find({ topic }) ?? watch.add({ topic });
      const hasLasted = this.#linkOutages.take(device, outages.has(topic), outageGraceMs, now);
      // The alert must not fire with the text of the outage before it.
      if (hasLasted) device.value = value;
      watch.report(device, value, true);
      if (hasLasted || events.has(topic)) watch.fireNow(device);
    }
    this.journal.flush();
  }

  /** Moves the times of this run, as storage does with those of the rows. */
  followStep({ from, by }: ClockStep): void {
    const [fromMs, byMs] = [from, by].map(toMilliseconds);
    const corrected = (ms: number) => ms < fromMs ? ms : ms + byMs;
    for (const each of [this.history, ...this.watches]) each.followStep(corrected);
    for (const { devices } of this.watches) {
      for (const device of devices.values()) {
        if (!device.isOriginCorrected) continue;
        device.origin &&= device.origin + byMs;
        device.changedAtOrigin &&= device.changedAtOrigin + byMs;
      }
    }
  }

  /** @param namesClients false if the broker's own alerts must name no topic and no client id */
  firing(namesClients = true): FiringAlert[] {
    return this.watches.flatMap((watch) => {
      const { columns } = watch;
      return watch.firing().map((message) => {
        const alert = { ...message, ...columns, ...watch.announcer.muteOf(message) };
        return namesClients || watch !== this.#own ? alert : this.#withoutNames(alert);
      });
    });
  }

  #withoutNames(alert: FiringAlert): FiringAlert {
    const { topic, holds } = alert;
    if (topic === "") return alert;
    const value = this.#unnamedProblem(topic);
    const text_now = holds === undefined
      ? undefined
      : `${ownSentence(this.#deps.brokerId, value, holds)}.`;
    return { ...alert, value, text: this.#unnamedText(alert)!, text_now };
  }

  #unnamedText({ topic }: DeviceName): string | undefined {
    const says = ownSentence(this.#deps.brokerId, this.#unnamedProblem(topic), true);
    return topic === "" ? undefined : `Alert ${BROKER_RULE}: ${says}.`;
  }

  /** An alert from before a restart has only its naming text, until its problem is found again. */
  #unnamedProblem(topic: string): string {
    return this.#unnamed.get(topic) ?? `the problem ${topic}`;
  }

  /** Deletes the history of these devices' topics, also in tables that no longer have a route. */
  async forgetTopics(filter: string): Promise<void> {
    // These name topics and client ids in free text, and nothing tells which id a device had.
    this.#own?.announcer.forgetNames();
    this.history.forgetNames();
    await this.#forget((table, topic) => table !== undefined && matches(filter, topic));
  }

  /** Deletes the history of a table that was dropped. */
  async forgetTable(name: string): Promise<void> {
    await this.#forget((table) => table === name);
  }

  async #forget(isMeant: (table: string | undefined, topic: string) => boolean): Promise<void> {
    for (const watch of this.tables.suspended.watches) {
      watch.endErased(({ topic }) => isMeant(watch.columns.table, topic));
    }
    this.history.forget(({ table, topic }) => isMeant(table, topic));
    await this.journal.storedWithSideNotes();
  }

  /**
   * Publishes a test. Like an alert, it goes out from memory if storage does not take it.
   * @param follow gets the message first, and returns what tells whether a bridge has yet to send it
   */
  async sendTest(follow: (test: PublishRequest) => () => boolean): Promise<void> {
    const test = testAlert(this.#deps.brokerId, this.time.wall());
    const isAwaited = follow(test);
    const endsAt = this.time.running() + TEST_LASTS_MS;
    const publish = new UrgentPublish(this.core.publisher, test);
    let isStored = false;
    this.#isTestAwaited = () => this.time.running() < endsAt && (!isStored || isAwaited());
    await this.#withTimeout(
      publish.attempt(undefined).then((refusal) => void (isStored = !refusal)),
    );
    if (!isStored) void publish.passOn();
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
      for (const { store } of this.#isTestAwaited ? [] : channels) await removeTest(store);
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
    const before = firing();
    const changes = journal.count;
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
      this.#end(message, message, "the broker has lost its state");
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
    if (this.#tick !== undefined) this.#endPeriods();
    this.#tellOfLostStorage();
    this.#lossNotes.stop();
    this.#checkpoint(0);
    this.journal.flush();
    await this.#withTimeout(this.journal.quiet());
    this.journal.stop();
  }

  /** A broker that has lost a database for good exits, and so cannot wait for the usual minute. */
  #tellOfLostStorage(): void {
    const watch = this.#own;
    for (const [name, { lost }] of this.core.providers) {
      if (lost === undefined || watch === undefined) continue;
      const value = `Storage ${name} is lost, and the broker stops: ${lost}`;
      const topic = ownTopicOf({ kind: "storage", subject: name });
      watch.paused = false;
      watch.configure({ ...watch.terms, forMs: 0 });
      watch.report(watch.find({ topic }) ?? watch.add({ topic }), value, true);
    }
  }

  async #withTimeout(work: Promise<void>): Promise<void> {
    await endsWithin(work, TIMEOUT_MS, this.core.context.timers);
  }
}

function ownSentence(brokerId: string, problem: string, firing: boolean): string {
  return `${brokerId} ${firing ? "reports" : "no longer reports"}: ${problem}`;
}
