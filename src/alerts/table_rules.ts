import type { AlertRule } from "../config/resolve/alerts.ts";
import type { Context } from "../broker/context.ts";
import type { Sending } from "../broker/publishing/copies.ts";
import { LONGEST_READ_BYTES } from "../ingest/payloads/decoded.ts";
import { Pace } from "../platform/async/pace.ts";
import { Serial } from "../platform/async/serial.ts";
import { errorText } from "../platform/log/log.ts";
import { toMilliseconds } from "../platform/time/clock.ts";
import type { UnstoredRow } from "../ingest/copies.ts";
import type { Ingest } from "../ingest/ingest.ts";
import { isWill } from "../broker/will_flag.ts";
import { ROW_OVERHEAD_BYTES } from "../storage/contract.ts";
import { IMPORTED_ID, type IngestStore, type RowChoice } from "../storage/contract/ingest.ts";
import type { BorrowedMessage } from "../storage/record.ts";
import type { Document } from "../storage/tables/document.ts";
import { isAlert } from "../topics/filter.ts";
import type { AlertJournal } from "./journal.ts";
import { isForeseen, signatureOf, subjectsOf } from "./conditions.ts";
import { erasedTest, formerRule } from "./erased.ts";
import type { EndedAlert } from "./history.ts";
import { expectListed } from "./listed_devices.ts";
import { deviceKey, type DeviceName, WatchedRow } from "./readings.ts";
import { endStrays } from "./recall.ts";
import type { Senders } from "./senders.ts";
import {
  hasReceivedRows,
  type LastReadings,
  lastReadings,
  newestRow,
  storedDevices,
} from "./stored_rows.ts";
import { SuspendedRules } from "./suspended_rules.ts";
import { MOST_DEVICES, TableRule } from "./table_rule.ts";
import { UnstoredReadings, watchedRowOf } from "./unstored_readings.ts";
import type { WatchDependencies } from "./watch_terms.ts";
import { watchedTopic } from "./watched_topic.ts";

const READ_AGAIN_MS = 10_000;

/** The notes that hold the signature with which a rule has read its table, and has had a reading. */
const RULE_NOTE = /^(?:rule|matched)\/(.*)/;

/** Keeps the rules in force, and brings them new rows, stored rows and deletions. */
export class TableRules {
  /** Resolves to true for a topic that has had a message, which shows that its name is no typo. */
  isKnown: (topic: string) => Promise<boolean> = () => Promise.resolve(false);
  readonly suspended: SuspendedRules;
  #rules = new Map<string, TableRule>();
  #byTable = new Map<string, TableRule[]>();
  readonly #signatures: Map<string, string>;
  /** A deletion must not overlap a search, which would bring its devices back. */
  readonly #reading = new Serial();
  #stopped = false;

  constructor(
    private readonly context: Context,
    private readonly deps: WatchDependencies & { readonly journal: AlertJournal },
    private readonly senders: Senders,
    /** Resolves to the store once it has the rows that were waiting for a commit. */
    private readonly store: () => Promise<IngestStore>,
    signatures: ReadonlyMap<string, string>,
    private readonly ingest: () => Pick<Ingest, "wills" | "retained"> | undefined = () => undefined,
  ) {
    this.suspended = new SuspendedRules(deps);
    this.#signatures = new Map(signatures.entries().filter(([key]) => RULE_NOTE.test(key)));
  }

  get all(): Iterable<TableRule> {
    return this.#rules.values();
  }

  /** Puts `rules` in force. Call `catchUp` afterwards. */
  configure(rules: readonly AlertRule[]): void {
    this.checkpoint();
    const before = this.#rules;
    for (const [name, { watch }] of before) {
      const rule = rules.find((each) => each.name === name);
      if (rule !== undefined && watch.isAbout(subjectsOf(rule))) continue;
      if (rule !== undefined) watch.close("the rule was changed");
      else if (!this.suspended.isAwaited(name)) watch.close("the rule was removed");
      else for (const note of watch.notes()) this.suspended.keep(note);
      before.delete(name);
    }
    for (const [key, signature] of this.#signatures) {
      const [, name] = RULE_NOTE.exec(key)!;
      if (rules.some((rule) => rule.name === name && signatureOf(rule) === signature)) continue;
      this.#signatures.delete(key);
      this.deps.journal.note(key, undefined);
    }
    this.#rules = new Map(rules.map((rule) => {
      const watched = before.get(rule.name) ?? new TableRule(rule, this.deps);
      watched.configure(rule);
      watched.judging = !this.#signatures.has(`rule/${rule.name}`);
      watched.matched = this.#signatures.has(`matched/${rule.name}`);
      if (!watched.isSilence) watched.watch.paused = watched.judging;
      this.suspended.resume(watched.watch);
      return [rule.name, watched];
    }));
    this.#byTable = Map.groupBy(this.all, ({ rule }) => rule.table);
  }

  checkpoint(): void {
    for (const { rule, matched } of this.all) if (matched) this.#sign("matched", rule);
  }

  #sign(kind: "rule" | "matched", rule: AlertRule): void {
    const key = `${kind}/${rule.name}`;
    if (this.#signatures.has(key)) return;
    this.#signatures.set(key, signatureOf(rule));
    this.deps.journal.note(key, signatureOf(rule));
  }

  /**
   * Reads the stored rows for the rules that need them. Resolves after the first attempt.
   * @param isStart true if the devices and the times of their last readings are not yet known
   */
  async catchUp(isStart: boolean): Promise<void> {
    const rules = [...this.all].filter((each) => isStart ? each.needsRows : each.judging);
    for (const each of rules) {
      // A device may have reported between its last note and a kill.
      if (isStart && each.isSilence) each.watch.paused = true;
      endStrays(each);
    }
    await this.#readFor(rules);
  }

  /** Lets the rules that needed no rows at the start learn their devices, so that these can be counted. */
  readUnread(): Promise<void> {
    return this.#readFor([...this.all].filter(({ rows }) => rows === "unread"));
  }

  async #readFor(rules: readonly TableRule[]): Promise<void> {
    for (const each of rules) each.rows = "asked";
    for (const [table, ofTable] of Map.groupBy(rules, ({ rule }) => rule.table)) {
      await this.#read(table, ofTable);
    }
  }

  async #read(table: string, rules: readonly TableRule[]): Promise<void> {
    const { log, timers } = this.context;
    try {
      await this.#reading.run(() => this.#recall(table, rules));
    } catch (error) {
      if (this.#stopped) return;
      log.error("alerts cannot read their table and try again", { table, error: errorText(error) });
      timers.after(READ_AGAIN_MS, () => void this.#read(table, rules));
    } finally {
      for (const { isSilence, watch } of rules) if (isSilence) watch.paused = false;
      this.deps.journal.flush();
    }
  }

  async #recall(table: string, asked: readonly TableRule[]): Promise<void> {
    const store = await this.store();
    const all = asked.filter((each) => this.#isInForce(each));
    const rules = all.map(({ rule }) => rule);
    // These are read first, so that a message that gets its row meanwhile is not missed.
    const unstored = await Array.fromAsync(all, (each) => this.#unstoredFor(each));
    const lastRows = [];
    for (const rule of rules) {
      lastRows.push(rule.value ? undefined : await storedDevices(store, rule));
    }
    // A new rule has to learn each Sparkplug sender's last birth, to know its repeats.
    const wanted = lastRows.map((rows, i) =>
      all[i].judging && rules[i].hasSparkplug ? undefined : rows && all[i].topicsWithNews(rows)
    );
    const wills = await this.ingest()?.wills?.located(
      store.tables.find(({ name }) => name === table)!,
    );
    const found = await lastReadings(store, rules, wanted, wills, () => !this.#stopped);
    for (const [i, watched] of all.entries()) {
      const rule = rules[i];
      const others = lastRows[i] ?? [];
      const isNew = watched.judging;
      const readings = unstored[i].laidOver(new Map([...others, ...found[i]]));
      if (!await this.#apply(watched, rule, readings)) continue;
      // The check of the configuration cannot know the topics of devices or the keys of payloads.
      if (watched.matched) continue;
      const topic = watched.awaitedTopic = rule.topic;
      if (topic) {
        const row = await newestRow(store, table, topic);
        const isAwaited = row
          ? row.topic === topic && (row.saysNoValue(rule) || row.messageId === IMPORTED_ID)
          : await this.isKnown(topic);
        if (!isAwaited) watched.awaitedTopic = undefined;
      }
      if (!await hasReceivedRows(store, rule)) continue;
      watched.hasRows = true;
      if (!isNew || watched.awaitedTopic || isForeseen(rule)) continue;
      this.context.log.warn("a new alert rule finds no reading; check its topic, value and by", {
        rule: rule.name,
        table,
      });
    }
  }

  /** A reload that has changed the condition of `rule` in the meantime reads the rows once more. */
  #isInForce(watched: TableRule, rule = watched.rule): boolean {
    return !this.#stopped && this.#rules.get(rule.name) === watched &&
      signatureOf(watched.rule) === signatureOf(rule);
  }

  /** Gives a rule its last readings without holding up publishers. Resolves to false if it is gone. */
  async #apply(watched: TableRule, rule: AlertRule, readings: LastReadings): Promise<boolean> {
    if (!this.#isInForce(watched, rule)) return false;
    const pace = new Pace(this.context.clock);
    for (const _ of watched.recallInSteps(readings, (name) => this.isDismissed(rule.table, name))) {
      const pause = pace.yieldIfDue();
      if (pause === undefined) continue;
      this.deps.journal.flush();
      await pause;
      if (!this.#isInForce(watched, rule)) return false;
    }
    watched.judging = watched.watch.paused = false;
    watched.rows = "read";
    this.#sign("rule", rule);
    return true;
  }

  /** A rule forgets a dismissed device without a reading, whose message would then raise its alert again. */
  async #unstoredFor({ rule, judging, watch }: TableRule): Promise<UnstoredReadings> {
    const isWanted = (name: DeviceName) => judging || watch.find(name)?.dismissed === true;
    const readings = new UnstoredReadings(rule, isWanted);
    const wantsAny = judging || watch.devices.values().some(({ dismissed }) => dismissed);
    const retained = this.ingest()?.retained;
    if (!wantsAny || !await retained?.isTakenBy(rule.table)) return readings;
    const goesOn = () => !this.#stopped && readings.size <= MOST_DEVICES;
    for await (const row of retained!.unstored(rule.table, rule.topic, goesOn)) readings.add(row);
    return readings;
  }

  /** A rule that is still reading its table finds the message by itself. */
  takeRetained(table: string, rowsOf: () => readonly UnstoredRow[], onlyRule?: string): void {
    const rules = (this.#byTable.get(table) ?? [])
      .filter(({ judging, rule: { name } }) => !judging && name === (onlyRule ?? name));
    if (rules.length === 0 || this.#stopped) return;
    const rows = rowsOf().filter(({ topic }) => !isAlert(topic)).map(watchedRowOf);
    for (const rule of rules) rule.takeRetained(rows, (name) => this.isDismissed(table, name));
    this.deps.journal.flush();
  }

  isDismissed(table: string, name: DeviceName): boolean {
    return this.#byTable.get(table)?.some(({ watch }) => watch.find(name)?.dismissed) ?? false;
  }

  /** Takes the new rows of a message. It neither waits nor keeps a payload. */
  take(
    message: BorrowedMessage,
    rows: readonly (readonly [table: string, row: BorrowedMessage])[],
    sending: Sending | undefined,
    parser: { documentOf(row: BorrowedMessage): Document },
  ): void {
    // Alerts about the rows of alerts could cause each other without end.
    if (isAlert(message.topic)) return;
    this.deps.history?.yieldRoom(rows.length * (ROW_OVERHEAD_BYTES + message.payload.length));
    let from;
    for (const [table, stored] of rows) {
      const { topic, payload, timestamp, messageId } = stored;
      const rules = this.#byTable.get(table);
      if (rules === undefined) continue;
      from ??= this.senders.provenanceOf(message, sending, rows.length);
      const document = () =>
        payload.length > LONGEST_READ_BYTES ? { doc: "{}" } : parser.documentOf(stored);
      const at = toMilliseconds(timestamp);
      const facts = {
        diedAt: this.ingest()?.wills?.of(table).diedAt(topic),
        isWill: isWill(message),
      };
      const row = new WatchedRow(topic, at, messageId || null, document, facts);
      for (const rule of rules) rule.take(row, from, sending?.isLateWill, message.clientId);
    }
    this.deps.journal.flush();
  }

  /**
   * Ends the alerts of a device under all rules, until it reports again. Returns false if no rule
   * knows the device. Without `by`, all devices of the topic are meant.
   */
  dismiss({ topic, by }: DeviceName): boolean {
    let found = false;
    const suspended = this.suspended.watches.map((watch) => ({ rule: undefined, watch }));
    for (const { rule, watch } of [...this.all, ...suspended]) {
      const own = rule ? watchedTopic(rule, topic)?.topic : topic;
      for (const device of watch.devices.values()) {
        if (device.topic !== own || by !== undefined && device.by !== by) continue;
        watch.end(device, "an operator dismissed it", true);
        found = true;
      }
    }
    return found;
  }

  /**
   * Runs `erase`, which deletes the chosen rows. The devices that it means lose their alerts and
   * their history.
   */
  erasing<T>(table: string, choice: RowChoice, erase: () => Promise<T>): Promise<T> {
    const { history } = this.deps;
    const rules = this.#byTable.get(table) ?? [];
    const isInForce = (alert: EndedAlert) =>
      rules.some(({ rule }) => rule.name === alert.rule && rule.by?.name === alert.by_column);
    const former = history?.all.filter((alert) => alert.table === table && !isInForce(alert)) ?? [];
    const suspended = this.suspended.watches.filter(({ columns }) => columns.table === table);
    if (rules.length + former.length + suspended.length === 0) return erase();
    return this.#reading.run(async () => {
      const store = await this.store();
      const namings = [
        ...rules.map(({ rule, watch }) => ({ rule, watch })),
        ...suspended.map((watch) => ({
          rule: formerRule(store, table, watch.columns.by_column),
          watch,
        })),
        ...new Set(former.map(({ by_column }) => by_column)).values()
          .map((by) => ({ rule: formerRule(store, table, by), watch: undefined })),
      ];
      const tests = [];
      for (const { rule } of namings) tests.push(await erasedTest(store, rule, choice));
      const erased = await erase();
      for (const [i, { rule, watch }] of namings.entries()) {
        const isOfRule = (alert: EndedAlert) =>
          alert.table === table && alert.by_column === rule.by?.name;
        const ended = new Set(history?.all.filter(isOfRule).map(deviceKey));
        const isErased = await tests[i]((key) => ended.has(key) || !!watch?.devices.has(key));
        if (watch !== undefined && this.#rules.get(rule.name)?.watch === watch) {
          watch.endErased(isErased);
          expectListed(rule, watch);
        } else this.suspended.watches.find((each) => each === watch)?.endErased(isErased);
        history?.forget((alert) => isOfRule(alert) && isErased(alert));
      }
      // A full disk must not fail a deletion, which is the way to make room.
      await this.deps.journal.stored();
      return erased;
    });
  }

  stop(): void {
    this.#stopped = true;
  }
}
