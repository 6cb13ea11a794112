import { columnsOf } from "../config/ingest/table.ts";
import type { AlertRule } from "../config/resolve/alerts.ts";
import type { Context } from "../broker/context.ts";
import { LONGEST_READ_BYTES } from "../ingest/payloads/decoded.ts";
import { Serial } from "../platform/async/serial.ts";
import { errorText } from "../platform/log/log.ts";
import { memory } from "../platform/memory/account.ts";
import { toMilliseconds } from "../platform/time/clock.ts";
import type { IngestStore, RowChoice } from "../storage/ingest.ts";
import type { BorrowedMessage } from "../storage/record.ts";
import { documentOf } from "../storage/tables/document.ts";
import { isAlert, matches } from "../topics/filter.ts";
import type { AlertJournal } from "./journal.ts";
import { sentenceOf } from "./messages.ts";
import { type DeviceName, type DeviceReading, meets, WatchedRow } from "./readings.ts";
import { hasRows, lastReadings, storedDevices } from "./stored_rows.ts";
import { deviceKey, RuleWatch, type WatchClock, type WatchedDevice } from "./watch.ts";

/** The most devices that one rule watches. Half of the places are kept for those that are not well. */
const MOST_DEVICES = 200_000;

export const ALERTS_HOLDER = "alerts";

const READ_AGAIN_MS = 10_000;

interface WatchedRule {
  readonly rule: AlertRule;
  readonly watch: RuleWatch;
  /** True until a new or changed condition has been applied to the last readings. */
  judging: boolean;
}

export function deviceBytes({ topic, by = "" }: DeviceName): number {
  return 250 + topic.length + 2 * by.length;
}

/** A rule that keeps its subject keeps its alerts, whatever else changes. */
function subjectOf({ table, by, value, silentForMs }: AlertRule): string {
  return JSON.stringify([table, by?.name, value?.name, silentForMs !== undefined]);
}

function conditionOf(rule: AlertRule): string {
  const { topic, value, above, below, equals } = rule;
  return JSON.stringify([subjectOf(rule), topic, value, above, below, equals]);
}

/** Applies the rules of tables to new rows, and to the stored ones that a rule has not seen. */
export class TableRules {
  /** The monotonic time at which a rule last had no room for a device. */
  crowdedAt = -Infinity;
  #rules = new Map<string, WatchedRule>();
  #byTable = new Map<string, WatchedRule[]>();
  /** A deletion must not overlap a search, which would bring its devices back. */
  readonly #reading = new Serial();
  #stopped = false;

  /** @param judged the condition that each rule has last applied to the stored rows */
  constructor(
    private readonly context: Context,
    private readonly journal: AlertJournal,
    private readonly clock: WatchClock,
    /** Resolves to the store once it has the rows that were waiting for a commit. */
    private readonly store: () => Promise<IngestStore>,
    private readonly judged: Map<string, unknown>,
  ) {}

  get all(): Iterable<WatchedRule> {
    return this.#rules.values();
  }

  /** Puts `rules` in force. Call `catchUp` afterwards. */
  configure(rules: readonly AlertRule[]): void {
    const before = this.#rules;
    for (const [name, { watch }] of before) {
      const rule = rules.find((each) => each.name === name);
      if (rule !== undefined && subjectOf(rule) === watch.subject) continue;
      watch.close(rule === undefined ? "the rule was removed" : "the rule was changed");
      before.delete(name);
    }
    for (const [name, condition] of this.judged) {
      if (rules.some((rule) => rule.name === name && conditionOf(rule) === condition)) continue;
      this.judged.delete(name);
      this.journal.note(`rule/${name}`, undefined);
    }
    this.#rules = new Map(rules.map((rule) => {
      const sentence = (device: WatchedDevice, firing: boolean) => sentenceOf(rule, device, firing);
      const terms = { ...rule, sentence };
      const watch = before.get(rule.name)?.watch ??
        new RuleWatch(rule.name, subjectOf(rule), terms, this.journal, this.clock);
      watch.configure(terms);
      const judging = !this.judged.has(rule.name);
      watch.paused = judging && rule.silentForMs === undefined;
      return [rule.name, { rule, watch, judging }];
    }));
    this.#byTable = Map.groupBy(this.all, ({ rule }) => rule.table);
  }

  /**
   * Reads the stored rows for the rules that need them. Resolves after the first attempt.
   * @param isStart true if the devices and the times of their last readings are not yet known
   */
  async catchUp(isStart: boolean): Promise<void> {
    for (const [table, rules] of this.#byTable) {
      const needy = rules.filter(({ judging }) => judging || isStart);
      for (const { rule: { topic }, watch } of needy) {
        for (const device of topic === undefined ? [] : watch.devices.values()) {
          if (!matches(topic!, device.topic)) watch.end(device, "the rule was changed");
        }
      }
      if (needy.length > 0) await this.#read(table, needy.map(({ watch }) => watch));
    }
  }

  async #read(table: string, watches: readonly RuleWatch[]): Promise<void> {
    const { log, timers } = this.context;
    try {
      await this.#reading.run(() => this.#recall(table, watches));
    } catch (error) {
      if (this.#stopped) return;
      log.error("alerts cannot read their table and try again", { table, error: errorText(error) });
      timers.after(READ_AGAIN_MS, () => void this.#read(table, watches));
    } finally {
      this.journal.flush();
    }
  }

  async #recall(table: string, watches: readonly RuleWatch[]): Promise<void> {
    const store = await this.store();
    const rules = this.#byTable.get(table)?.filter(({ watch }) => watches.includes(watch)) ?? [];
    const searched = rules.filter(({ rule, judging }) =>
      rule.value && (judging || rule.silentForMs !== undefined || rule.canBeLate)
    );
    const goesOn = () => !this.#stopped;
    const found = await lastReadings(store, searched.map(({ rule }) => rule), goesOn);
    for (const watched of rules) {
      const { rule, watch } = watched;
      const readings = rule.value === undefined
        ? await storedDevices(store, rule)
        : found[searched.indexOf(watched)];
      if (this.#stopped) return;
      const now = this.#rules.get(rule.name);
      if (readings === undefined || now?.watch !== watch) continue;
      // A reload that has changed the condition in the meantime reads the rows once more.
      if (conditionOf(now.rule) !== conditionOf(rule)) continue;
      const isNew = now.judging;
      this.#learn(now, readings);
      // The check of the configuration cannot know the topics of devices or the keys of payloads.
      if (isNew && watch.devices.size === 0 && await hasRows(store, table)) {
        this.context.log.warn("a new alert rule finds no reading; check its topic, value and by", {
          rule: rule.name,
          table,
        });
      }
    }
  }

  #learn(watched: WatchedRule, readings: ReadonlyMap<string, DeviceReading>): void {
    const { rule, watch } = watched;
    const holds = ({ value }: Pick<DeviceReading, "value">) =>
      rule.silentForMs === undefined && meets(rule, value!);
    for (const reading of readings.values()) {
      if (isAlert(reading.topic)) continue;
      const silentMs = Math.min(this.clock.wall() - reading.time, this.clock.unbrokenMs());
      const device = watch.find(reading) ??
        this.#admit(watched, reading, holds(reading), Math.max(0, silentMs));
      if (device === undefined || reading.time < device.time) continue;
      // What has arrived during the search is newer, unless the table shows that it was late.
      const wasLate = rule.canBeLate && reading.time > device.time &&
        reading.time <= this.clock.wall();
      if (device.heard && !wasLate) continue;
      if (device.heard && !device.dismissed && rule.silentForMs === undefined) {
        watch.report(device, reading, holds(reading));
      }
      Object.assign(device, { value: reading.value, time: reading.time });
      if (watched.judging && this.#isDismissed(rule.table, device)) watch.end(device, "", true);
    }
    for (const [key, device] of watch.devices) {
      if (device.dismissed) {
        if (!readings.has(key)) watch.end(device, "");
      } else if (watched.judging && rule.silentForMs === undefined && device.value !== undefined) {
        if (holds(device) !== device.holds) watch.judge(device, holds(device));
      }
    }
    if (!watched.judging) return;
    watched.judging = watch.paused = false;
    this.judged.set(rule.name, conditionOf(rule));
    this.journal.note(`rule/${rule.name}`, conditionOf(rule));
  }

  #isDismissed(table: string, name: DeviceName): boolean {
    return this.#byTable.get(table)!.some(({ watch }) => watch.find(name)?.dismissed);
  }

  /** Takes a new row of `table`. It neither waits nor keeps the payload. */
  take(table: string, { topic, payload, timestamp, messageId }: BorrowedMessage): void {
    const rules = this.#byTable.get(table);
    // Alerts about the rows of alerts could cause each other without end.
    if (rules === undefined || isAlert(topic)) return;
    const document = () =>
      payload.length > LONGEST_READ_BYTES ? { doc: "{}" } : documentOf(payload);
    const row = new WatchedRow(topic, toMilliseconds(timestamp), messageId || null, document);
    for (const watched of rules) {
      const { rule, watch } = watched;
      if (rule.topic !== undefined && !matches(rule.topic, topic)) continue;
      const reading = row.readingFor(rule);
      if (reading === undefined) continue;
      const isSilence = rule.silentForMs !== undefined;
      const holds = !isSilence && meets(rule, reading.value!);
      const device = watch.find(reading) ?? this.#admit(watched, reading, holds);
      if (device === undefined) continue;
      // A last reading in the future means that the clock was set back, and so it bars nothing.
      if (!isSilence && reading.time < device.time && device.time <= this.clock.wall()) continue;
      watch.report(device, reading, holds);
    }
    this.journal.flush();
  }

  #admit({ rule, watch }: WatchedRule, name: DeviceName, holds: boolean, silentMs = 0) {
    const isNeeded = holds || rule.silentForMs !== undefined;
    const hasRoom = watch.devices.size < (isNeeded ? MOST_DEVICES : MOST_DEVICES / 2) &&
      memory.admits(ALERTS_HOLDER, deviceBytes(name), "broker", ALERTS_HOLDER);
    if (hasRoom) return watch.add(name, silentMs);
    if (!isNeeded) return undefined;
    this.crowdedAt = this.clock.monotonic();
    this.context.log.warn("an alert rule has no room for more devices; narrow its topic", {
      rule: rule.name,
    });
  }

  /**
   * Ends the alerts of a device under all rules, until it reports again. Returns false if no rule
   * knows the device. Without `by`, all devices of the topic are meant.
   */
  dismiss({ topic, by }: DeviceName): boolean {
    let found = false;
    for (const { watch } of this.all) {
      for (const device of watch.devices.values()) {
        if (device.topic !== topic || by !== undefined && device.by !== by) continue;
        watch.end(device, "an operator dismissed it", found = true);
      }
    }
    return found;
  }

  /** Runs `erase`, which deletes the chosen rows, and ends the alerts of the devices that it means. */
  erasing<T>(table: string, choice: RowChoice, erase: () => Promise<T>): Promise<T> {
    const rules = this.#byTable.get(table);
    return rules === undefined ? erase() : this.#reading.run(async () => {
      const store = await this.store();
      const tests = [];
      for (const { rule } of rules) tests.push(await erasedTest(store, rule, choice));
      const erased = await erase();
      for (const [i, { rule, watch }] of rules.entries()) {
        const isErased = await tests[i]();
        if (this.#rules.get(rule.name)?.watch !== watch) continue;
        for (const device of watch.devices.values()) {
          if (isErased(device)) watch.end(device, "its history was deleted");
        }
      }
      // A full disk must not fail a deletion, which is the way to make room.
      await this.journal.stored();
      return erased;
    });
  }

  stop(): void {
    this.#stopped = true;
  }
}

/**
 * Returns the function that tells, after a deletion, which devices it has meant. A choice by topic,
 * level or `by` names them, even if retention has taken their rows. Any other choice means those
 * that lose their last row.
 */
async function erasedTest(
  store: IngestStore,
  rule: AlertRule,
  choice: RowChoice,
): Promise<() => Promise<(device: DeviceName) => boolean>> {
  const columns = columnsOf(store.tables.find(({ name }) => name === rule.table)!);
  const readers = [...choice.among].map(([name, allowed]) => {
    const source = columns.find((column) => column.name === name)?.source;
    const level = source && "level" in source ? source.level : undefined;
    const texts = allowed.map(String);
    if (name === rule.by?.name) return ({ by }: DeviceName) => texts.includes(by!);
    if (name !== "_topic" && level === undefined) return undefined;
    return ({ topic }: DeviceName) => texts.includes(level ? topic.split("/")[level - 1] : topic);
  });
  if (choice.conditions.length === 0 && !readers.includes(undefined)) {
    const isNamed = (device: DeviceName) =>
      matches(choice.filter ?? device.topic, device.topic) && readers.every((is) => is!(device));
    return () => Promise.resolve(isNamed);
  }
  const touched = await storedDevices(store, rule, choice);
  return async () => {
    const left = await storedDevices(store, rule);
    return (device) => touched.has(deviceKey(device)) && !left.has(deviceKey(device));
  };
}
