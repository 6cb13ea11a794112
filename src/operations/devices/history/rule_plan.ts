/** Writes the usual alerts as ordinary rules. */
import { isDeepStrictEqual } from "node:util";
import { type SavedKeys, type SingleChange, writtenKeys } from "../../../config/edits/change.ts";
import { savedRules } from "../../../config/edits/saved.ts";
import { ruleColumn } from "../../../config/resolve/alerts.ts";
import { type Block, rulesIn, type Settings } from "../../../config/settings.ts";
import { writeDuration } from "../../../config/values/units.ts";
import type { Steps } from "../../../platform/async/steps.ts";
import { type FieldPath, isSameField } from "../../../topics/descriptions.ts";
import { covers } from "../../../topics/filter.ts";
import { numbered } from "../../topics/suggested_columns.ts";
import { fieldOf } from "../announced/announcement.ts";
import type { DeviceLine } from "../line.ts";
import { fieldName } from "../ranking.ts";
import { isSign } from "../signs.ts";
import type { AlertKind, JudgedDevice, OfferedAlert } from "./answers.ts";
import { isMet } from "./conditions.ts";
import type { FilterFinder } from "./filters.ts";
import { omissions } from "./omissions.ts";
import type { PresentTables } from "./present_tables.ts";
import type { TablePlan } from "./table_plan.ts";
import type { LineWishes, WantedAlert } from "./wishes.ts";

/** A detector's alert stays for a while, so that a wavering one sends few messages. */
const HAZARD = { keep_firing_for: "10m" };

const USUAL: Readonly<
  Record<AlertKind, readonly [name: string, title: string, when: string, keys: object]>
> = {
  // A device that reconnects is offline for a moment.
  dead: ["dead", "Dead device", "a device has been offline for two minutes", { for: "2m" }],
  battery: ["battery", "Low battery", "a battery is below 10% or says that it is low", {
    keep_firing_for: "1d",
  }],
  moisture: ["leak", "Leak", "a detector is wet", HAZARD],
  smoke: ["smoke", "Smoke", "a detector reports smoke", HAZARD],
  gas: ["gas", "Gas", "a detector reports gas", HAZARD],
  carbon_monoxide: ["carbon_monoxide", "Carbon monoxide", "a detector reports it", HAZARD],
};

export interface RuleParts {
  readonly settings: Settings;
  readonly present: PresentTables;
  readonly plan: TablePlan;
  readonly finder: FilterFinder;
  /** Returns true if a table stores the topic, or will, and its messages may have the path. */
  readonly feeds: (table: string, topic: string, path: FieldPath) => boolean;
  readonly isRetained: (topic: string) => boolean;
  /** The names of the rules that fire. */
  readonly firing: ReadonlySet<string>;
  readonly nowMs: number;
}

type AlertOfLine = WantedAlert & { readonly line: DeviceLine };

export class RulePlan {
  readonly #names: Set<string>;
  readonly #rules: ReadonlyMap<string | undefined, readonly Block[]>;

  constructor(private readonly parts: RuleParts) {
    const rules = rulesIn(parts.settings);
    this.#names = new Set(rules.map(({ name }) => name));
    this.#rules = Map.groupBy(rules, (rule) => rule.text("table"));
  }

  /** Returns true if a rule judges the value already, or will once it has its route. */
  #isWatched({ value, condition: { key } }: WantedAlert): boolean {
    const { present, plan } = this.parts;
    const { topic, path } = value;
    const planned = present.all.filter(({ table }) => table.name === plan.placeOf(value).table);
    return [...present.storing(topic), ...planned].some(({ table }) =>
      this.#rules.get(table.name)?.some((rule) => {
        const has = (key: string) => rule.settings.has(key);
        if (!covers(rule.text("topic") ?? "#", topic) || has("devices")) return false;
        if (key === "silent_for" || has("silent_for")) return has(key);
        const { name = "", source } = ruleColumn(table, rule.text("value")!) ?? {};
        const isOfValue = source && "path" in source
          ? isDeepStrictEqual(source.path, path)
          : isSameField(name.replace(/^doc\./, ""), fieldOf(path));
        return isOfValue && (key !== "below" || has(key));
      })
    );
  }

  /** Returns the saved rules that have just these keys and a topic, by that. A wider rule replaces them. */
  #twins(keys: SavedKeys): Map<string, string> {
    const texts = Object.fromEntries(Object.entries(keys).map(([key, each]) => [key, `${each}`]));
    return new Map(
      savedRules(this.parts.settings).flatMap((rule) => {
        const { topic, ...others } = writtenKeys(rule);
        // A new rule would send a firing alert again, and end its mute.
        const isQuiet = !this.parts.firing.has(rule.name);
        return topic && isQuiet && isDeepStrictEqual(others, texts)
          ? [[`${topic}`, rule.name] as const]
          : [];
      }),
    );
  }

  *#rulesFor(kind: AlertKind, alerts: readonly AlertOfLine[]): Steps<SingleChange[]> {
    const { plan, finder, feeds } = this.parts;
    const [stem, title, , periods] = USUAL[kind];
    const changes: SingleChange[] = [];
    const keyOf = ({ value, condition }: WantedAlert) =>
      JSON.stringify([plan.placeOf(value), condition.key, `${condition.value}`]);
    for (const alike of Map.groupBy(alerts, keyOf).values()) {
      const [{ value: first, condition: { key, value } }] = alike;
      const { table, column } = plan.placeOf(first);
      // A wildcard also takes devices that come later, for which `ON` may mean anything.
      const isCertain = (filter: string) =>
        kind === "dead" ? key === "equals" : isSign(fieldName(filter, fieldOf(first.path)));
      const condition = key === "silent_for"
        ? { silent_for: writeDuration(value) }
        : { [key]: typeof value === "number" ? value : `${value}`, ...periods };
      const keys = { value: column, ...condition };
      const twins = this.#twins({ title, table, ...keys });
      const filters = yield* finder.filtersFor(
        new Map(alike.map(({ value, line }) => [value.topic, line])),
        (topic) => !twins.has(topic) && feeds(table, topic, first.path),
        isCertain,
      );
      for (const [topic, name] of twins) {
        const isTaken = filters.some((filter) => covers(filter, topic));
        if (isTaken) changes.push({ change: "remove-rule", name });
      }
      for (const topic of filters) {
        const name = numbered(stem, (name) => this.#names.has(name));
        this.#names.add(name);
        yield void changes.push({
          change: "add-rule",
          name,
          rule: { title, table, topic, ...keys },
        });
      }
    }
    return changes;
  }

  #preview(alerts: readonly AlertOfLine[]): JudgedDevice[] {
    const judged = alerts.map(({ line: { id, name }, value: { last }, condition }) => ({
      id,
      name,
      shown: last?.shown ?? null,
      meets: last ? isMet(condition, last.raw, this.parts.nowMs - last.atMs) : null,
      waits: !last?.hasRow && !(last && this.parts.isRetained(last.topic)),
    }));
    const rank = ({ meets }: JudgedDevice) => [true, false, null].indexOf(meets);
    const worstFirst = judged.sort((a, b) => rank(a) - rank(b));
    return [...Map.groupBy(worstFirst, ({ id }) => id).values()].map(([worst]) => worst);
  }

  *offers(wishes: readonly LineWishes[]): Steps<OfferedAlert[]> {
    const offers: OfferedAlert[] = [];
    for (const kind of Object.keys(USUAL) as AlertKind[]) {
      const alerts: AlertOfLine[] = [];
      const watched = new Set<DeviceLine>();
      for (const { line, alerts: own } of wishes) {
        for (const alert of own.filter((each) => each.kind === kind)) {
          if (this.#isWatched(alert)) watched.add(line);
          else alerts.push({ ...alert, line });
        }
        yield;
      }
      const unwatched = omissions(
        wishes.flatMap(({ line, unwatched }) =>
          unwatched.flatMap((each) => each.kind === kind ? { line, reason: each.reason } : [])
        ),
      );
      if (alerts.length + watched.size + unwatched.length === 0) continue;
      const [, title, when] = USUAL[kind];
      const hasSilence = alerts.some(({ condition }) => condition.key === "silent_for");
      offers.push({
        kind,
        title,
        when: hasSilence ? `${when}, or one without a status has been silent for over a day` : when,
        devices: this.#preview(alerts),
        watched_already: watched.difference(new Set(alerts.map(({ line }) => line))).size,
        unwatched,
        changes: yield* this.#rulesFor(kind, alerts),
      });
    }
    return offers;
  }
}
