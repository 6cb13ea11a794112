/** Checks that each alert rule has one condition, on a table and columns that exist. */
import { filterFault, intersects } from "../../topics/filter.ts";
import { columnsOf, type IngestTable } from "../ingest/table.ts";
import { deviceNameIn, type RoutedTables, routedTables, ruleColumn } from "../resolve/alerts.ts";
import { type Block, rulesIn, type Settings } from "../settings.ts";
import { MOST_LISTED_DEVICES } from "../table/alerts.ts";
import { list, numberMeant } from "../values/reading.ts";
import type { Findings } from "../yaml/finding.ts";

/** The name under which the broker's own problems are published. */
export const BROKER_RULE = "broker";

export const CONDITION_KEYS = ["silent_for", "equals", "not_equals", "above", "below"];

/** An error in one key of a rule, or in the whole rule if the key is not written. */
type RuleFault = readonly [key: string, says: string];

export function checkAlerts(settings: Settings, findings: Findings): void {
  const tables = routedTables(settings);
  for (const rule of rulesIn(settings)) checkRule(rule, tables, findings);
}

export function checkRule(rule: Block, tables: RoutedTables, findings: Findings): void {
  const faults = [...nameFaults(rule.name), ...conditionFaults(rule), ...listFaults(rule)];
  for (const [key, says] of [...faults, ...tableFaults(rule, tables)]) {
    const setting = rule.settings.get(key);
    findings.add(rule.placeOf(key), setting?.path ?? rule.path, says, setting?.text);
  }
}

function* nameFaults(name: string): Iterable<RuleFault> {
  if (name === BROKER_RULE) yield ["", "is the name of the broker's own alerts; write another"];
  if (/^[A-Za-z0-9][\w.-]{0,63}$/.test(name)) return;
  yield ["", "is no rule name; write a letter or digit, then up to 63 of these and - _ ."];
}

function* conditionFaults(rule: Block): Iterable<RuleFault> {
  const has = (key: string) => rule.settings.has(key);
  const [first, ...others] = CONDITION_KEYS.filter(has);
  if (first === "above") {
    if (rule.number("below")! > rule.number("above")!) {
      yield ["below", "is more than above, so every value would fire; swap the two"];
    }
  } else {
    for (const key of others) yield [key, `does not go with ${first}; write a rule for each`];
  }
  if (first === "silent_for" && has("for")) {
    yield ["for", "does not go with silent_for; write a longer silent_for"];
  }
  if (rule.blamed || first === "silent_for") return;
  if (first === undefined) {
    yield ["", "has no condition; write above, below, equals, not_equals or silent_for"];
  } else if (!has("value")) yield ["", `has no value; write the column that ${first} is about`];
}

function* listFaults(rule: Block): Iterable<RuleFault> {
  if (!rule.settings.has("devices")) return;
  const { length } = rule.texts("devices");
  if (length === 0) {
    yield ["devices", "is empty; list a device, or remove the key to watch all"];
  } else if (length > MOST_LISTED_DEVICES) {
    yield ["devices", `lists more than ${MOST_LISTED_DEVICES}; write a further rule for the rest`];
  } else if (!rule.settings.has("by") && !rule.blamed) {
    yield ["devices", "needs by; write the column that has these names, or choose by topic"];
  }
}

/** Returns what is wrong with `rule`, given the configured tables. */
export function* tableFaults(rule: Block, tables: RoutedTables): Iterable<RuleFault> {
  const name = rule.text("table");
  if (name === undefined) return;
  if (!tables.has(name)) {
    const names = [...tables.keys()];
    const remedy = names.length === 0 ? "add a route for it" : `write ${list(names)}`;
    return yield ["table", `is no table of ingest.routes; ${remedy}`];
  }
  const { table, filters } = tables.get(name)!;
  yield* columnFaults(rule, table);
  const topic = rule.text("topic");
  if (topic === undefined) return;
  const fault = filterFault(topic);
  if (fault !== undefined) {
    yield ["topic", `is no topic filter: ${fault}; write whole levels, + for one, # for the rest`];
  } else if (!filters.includes(topic) && !filters.some((filter) => intersects(filter, topic))) {
    yield ["topic", `matches no topic of table ${name}; write one within ${list(filters)}`];
  }
}

function* columnFaults(rule: Block, table: IngestTable): Iterable<RuleFault> {
  const names = columnsOf(table).map(({ name }) => name);
  for (const key of ["value", "by"]) {
    const word = rule.text(key);
    if (word === undefined || ruleColumn(table, word) !== undefined) continue;
    const remedy = names.length === 0 ? "a key of the payloads" : `${list(names)}, or add it`;
    yield [key, `is no column of table ${table.name}; write ${remedy}`];
  }
  const by = ruleColumn(table, rule.text("by") ?? "");
  if (rule.texts("devices").some((text) => deviceNameIn(by, text) === undefined)) {
    yield [
      "devices",
      `has a name that the ${by!.type} column ${by!.name} cannot hold; write numbers`,
    ];
  }
  const { name, type } = ruleColumn(table, rule.text("value") ?? "") ?? {};
  if (type === "TEXT") {
    for (const key of ["above", "below"].filter((each) => rule.settings.has(each))) {
      yield [key, `needs numbers, and column ${name} is TEXT; make it REAL, or write equals`];
    }
  } else if (type !== undefined) {
    for (const key of ["equals", "not_equals"]) {
      const text = rule.text(key);
      if (text === undefined || numberMeant(text) !== undefined) continue;
      yield [key, `is no value of the ${type} column ${name}; write a number, true or false`];
    }
  }
}
