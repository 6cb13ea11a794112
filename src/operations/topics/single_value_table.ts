/**
 * Suggests the table for topics that each carry one value. There is one for each first level and
 * form, with a column for numbers and one for texts, so no topic decides the type of another.
 * Status topics that differ in their first level, such as `+/status`, share a further one.
 */
import { isUtf8 } from "node:buffer";
import { isSaved } from "../../config/edits/saved.ts";
import type { ValueKey } from "../../config/ingest/single_values.ts";
import { singleValuesOf } from "../../config/ingest/table.ts";
import { resolveTable } from "../../config/resolve/table.ts";
import { routesByTable, routesIn, type Settings } from "../../config/settings.ts";
import { writePeriod } from "../../config/values/units.ts";
import { matches } from "../../topics/filter.ts";
import { isMostlyOtherForm, isStatusTopic } from "./choice.ts";
import type { FormerTable } from "./former_table.ts";
import { formOf, hasNumber } from "./message_form.ts";
import type { SeenTopic } from "./seen.ts";
import { filterLevels } from "./siblings.ts";
import {
  BUCKET_BYTES,
  DAY_MS,
  linesToPaste,
  periodCovering,
  ROLLUP_DAYS,
  ROW_BYTES,
  ROW_DAYS,
  SLACK,
  VALUE_BYTES,
  WAIT_SECONDS,
} from "./suggestion.ts";
import { isPlainRoute } from "./suiting_tables.ts";
import { tableName } from "./table_name.ts";

/** Only so many first levels of a topic can be chosen. */
const MOST_LEVELS = 12;

/** So many payloads are parsed of the topics that each choice adds. They stand for the rest. */
const MOST_PARSED = 2_000;

/** The table for a filter such as `+/status`, which has no first level to be named after. */
const STATUS_TABLE = "device_status";

const spansTrees = (filter: string) => filter.startsWith("+/") && isStatusTopic(filter);

/** Yields the tables that already take single values of this form by a route that `isOwn` picks. */
function* existingTables(settings: Settings, isOwn: (filter: string) => boolean, key: ValueKey) {
  for (const [name, routes] of routesByTable(routesIn(settings))) {
    if (!routes.some((route) => isOwn(route.text("filter")!)) || !routes.every(isPlainRoute)) {
      continue;
    }
    const table = resolveTable(name, routes);
    const columns = singleValuesOf(table);
    if (columns?.key !== key || table.unique !== undefined) continue;
    const rollup = table.rollups?.find(({ by, values }) =>
      by.includes("_topic") && values.includes(columns.number)
    );
    const isInEdits = routes.every((route) => isSaved(settings, route));
    if (rollup === undefined && isInEdits) continue;
    yield { name, columns, rollup, isInEdits, periodMs: routes[0].number("retention_period") };
  }
}

/** Programs take the last choice for the whole tree, so the status topics go before it. */
function widestLast<Choice>(choices: readonly Choice[]): Choice[] {
  return [...choices.slice(0, -2), ...choices.slice(-2).reverse()];
}

export class SingleValueTable {
  /** What the user can choose: those of `#nested`, and then the one for all status topics. */
  readonly filters: readonly string[];
  /** From the topic alone to everything below its first level. Each covers those before it. */
  readonly #nested: readonly string[];
  readonly #firstLevel: string;
  readonly #spansTrees: boolean;
  /** For each filter, its topics and what they add in a day. */
  readonly #daily: Record<"topics" | "messages" | "table" | "otherForm" | "rollup", number>[];
  readonly #parsed: { topics: number; numbers: number }[];
  /** True if a table for several keys would also be named after the first level alone. */
  #sharesName = false;

  /**
   * @param chosen one of `filters`, if the user has chosen
   * @param status the filter for the status topics of all such devices
   */
  constructor(
    topic: string,
    readonly key: ValueKey,
    private readonly chosen?: string,
    private readonly status?: string,
  ) {
    const levels = filterLevels(topic);
    const [first] = levels;
    const below = levels.slice(0, Math.min(MOST_LEVELS, Math.max(1, levels.length - 1)))
      .map((_, i) => [...levels.slice(0, i + 1), "#"].join("/")).reverse();
    const beside = levels.length === 2 ? [`${first}/+`] : [];
    const own = levels.join("/");
    const wider = first === "+" ? [] : [...beside, ...below];
    this.#nested = [...new Set([own, ...wider])];
    this.filters = this.#nested.concat(status ?? []);
    this.#firstLevel = first;
    this.#spansTrees = status !== undefined && chosen === status && spansTrees(status);
    this.#parsed = this.filters.map(() => ({ topics: 0, numbers: 0 }));
    this.#daily = this.filters.map(() => ({
      topics: 0,
      messages: 0,
      table: 0,
      otherForm: 0,
      rollup: 0,
    }));
  }

  #isStatus(topic: string): boolean {
    return this.status !== undefined && matches(this.status, topic);
  }

  covers(topic: string): boolean {
    return matches(this.#nested.at(-1)!, topic) || this.#isStatus(topic);
  }

  /** Returns true if a removed table with a row of `topic` is the one to bring back. */
  isFormer(table: string, topic: string): boolean {
    const [first] = topic.split("/");
    const isOfStatus = table.startsWith(STATUS_TABLE) && isStatusTopic(topic) &&
      !tableName([first], []).startsWith(STATUS_TABLE);
    if (isOfStatus) return this.#spansTrees;
    // The name does not tell the level, because different levels can give the same one.
    return !this.#spansTrees && first === this.#firstLevel;
  }

  /** Counts a topic that it `covers`. A route stores messages of every form, so all count. */
  add(seen: SeenTopic, now: number): void {
    const { topic, bytes } = seen;
    const { length } = this.#nested;
    const narrowest = this.#nested.findLastIndex((filter) => !matches(filter, topic)) + 1;
    const parsed = this.#parsed[narrowest];
    let share = parsed.numbers / MOST_PARSED;
    // Beyond the parsed topics, a picture is still known by its bytes.
    const isBinary = !isUtf8(seen.payload);
    let isOtherForm = isBinary;
    if (parsed.topics++ < MOST_PARSED) {
      const form = formOf(topic, [seen]) ?? this.key;
      isOtherForm = form !== this.key;
      this.#sharesName ||= narrowest < length && topic.split("/").length <= 2 && form === "other";
      share = Number(hasNumber(seen, this.key));
      parsed.numbers += share;
    }
    const perDay = 86_400 * seen.perSecond(now);
    // A binary payload is stored in base64.
    const stored = isBinary ? bytes * 4 / 3 : bytes;
    const rowBytes = perDay * (stored + ROW_BYTES + 2 * topic.length);
    const buckets = share * Math.min(24, perDay);
    for (const daily of this.#daily.slice(narrowest, length + Number(this.#isStatus(topic)))) {
      daily.topics++;
      daily.messages += perDay;
      daily.table += rowBytes;
      if (isOtherForm) daily.otherForm += rowBytes;
      daily.rollup += buckets * (BUCKET_BYTES + topic.length + VALUE_BYTES);
    }
  }

  #newTable(stored: readonly string[], former: FormerTable | undefined) {
    const plain = this.#sharesName && !this.#spansTrees ? "_plain" : "";
    const stem = this.#spansTrees ? STATUS_TABLE : this.#firstLevel;
    const name = former?.name ??
      tableName([stem], stored, this.key === "value" ? "_values" : plain);
    // Its former retention is not known, and lines that are pasted delete rows without a question.
    const period = (days: number, ageMs?: number) => periodCovering(days * DAY_MS, ageMs);
    return {
      name,
      columns: { number: "number", text: "text" },
      rollup: {
        name: `${name}_hourly`,
        every: "1h",
        retentionPeriodMs: period(ROLLUP_DAYS, former?.rollupMs),
      },
      periodMs: period(ROW_DAYS, former?.rowsMs),
    };
  }

  /** The first three parameters are those of `suggestRoute`. */
  suggest(
    settings: Settings,
    stored: readonly string[],
    isRetained: boolean,
    former?: FormerTable,
  ) {
    const isBelow = (filter: string) => filter.split("/")[0] === this.#firstLevel;
    const tables = [...existingTables(settings, this.#spansTrees ? spansTrees : isBelow, this.key)];
    const existing = tables.find(({ rollup }) => rollup) ?? tables.at(0);
    const { name, columns, rollup, periodMs } = existing ?? this.#newTable(stored, former);
    // A table that deletes nothing has no final size, so it is estimated for the usual periods.
    const days = (ms: number | undefined, usual: number) => ms === undefined ? usual : ms / DAY_MS;
    const rowDays = days(periodMs, ROW_DAYS);
    const rollupDays = rollup ? days(rollup.retentionPeriodMs, ROLLUP_DAYS) : 0;
    const choices = this.#daily.map((daily, i) => ({
      filter: this.filters[i],
      topics: daily.topics,
      messages_per_day: Math.round(daily.messages),
      table_bytes: Math.round(SLACK * rowDays * daily.table),
      other_form_bytes: Math.round(SLACK * rowDays * daily.otherForm),
      rollup_bytes: Math.round(SLACK * rollupDays * daily.rollup),
    }));
    // A whole tree can be large, so it is never the first suggestion.
    const filter = this.chosen ??
      this.filters[this.#nested.length > 2 && !isMostlyOtherForm(choices[1]) ? 1 : 0];
    const further = {
      filter,
      table: name,
      store_cleared: true,
      qos0_commit_interval: `${WAIT_SECONDS}s`,
    };
    const route = {
      ...further,
      columns: {
        [columns.number]: { type: "REAL", from: this.key },
        [columns.text]: { type: "TEXT", from: this.key },
      },
      retention_period: writePeriod(periodMs),
      rollups: rollup && [{
        table: rollup.name,
        every: rollup.every,
        by: ["_topic"],
        values: [columns.number],
        retention_period: writePeriod(rollup.retentionPeriodMs),
      }],
    };
    return {
      ...linesToPaste(existing ? further : route, settings, isRetained),
      route,
      table_in: existing === undefined ? null : existing.isInEdits ? "edits_file" : "configuration",
      ...!existing && former && { comes_back: true },
      choices: this.status === undefined ? choices : widestLast(choices),
      ...choices[this.filters.indexOf(filter)],
      by: [],
      left_out: [],
      row_days: Math.ceil(rowDays),
      rollup_days: Math.ceil(rollupDays),
    };
  }
}
