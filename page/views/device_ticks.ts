// Lets the user tick the devices that an alert rule watches.
import type { DeviceChoice, RulePreview } from "../../src/operations/alerts/answers.ts";
import { type FieldFacts, OFFERED_NAMES } from "../../src/operations/topics/device_fields.ts";
import { withFewDecimals } from "../../src/platform/text/digits.ts";
import { code } from "../closed.ts";
import { type Content, h } from "../dom.ts";
import { type RuleKeys, savedFeed, type SavedRule, textField } from "../edits.ts";
import { state } from "../state.ts";
import { ago } from "../table.ts";
import type { PreviewFeed } from "./rule_preview.ts";

/** The first answer can have as many lines as a rule can list. This leaves room for later ones. */
const MOST_LINES = 3 * OFFERED_NAMES.most;

/** Keeps the ticks of one form. They count only while the rule has the `by` that they were made for. */
export class DeviceTicks {
  #by: string | undefined;
  #ticked: readonly string[];
  #typed = "";
  /** A line keeps its place, so that a new reading does not move it under the user's finger. */
  readonly #lines = new Map<string, DeviceChoice | undefined>();
  #linesOf = "";

  constructor({ by, devices = [] }: RuleKeys = {}) {
    this.#by = by;
    this.#ticked = devices;
  }

  /** Returns the rule's key `devices`. */
  listFor(by: string): readonly string[] | undefined {
    const typed = this.#typed.split(",").map((name) => name.trim()).filter(Boolean);
    const all = by === this.#by ? [...new Set([...this.#ticked, ...typed])] : [];
    return all.length > 0 ? all : undefined;
  }

  #beginChange(by: string): void {
    if (by !== this.#by) [this.#by, this.#ticked, this.#typed] = [by, [], ""];
  }

  #collect({ topic, by }: RuleKeys, preview: PreviewFeed, fields: readonly FieldFacts[]): void {
    const lines = this.#lines;
    const scope = JSON.stringify([topic, by]);
    if (scope !== this.#linesOf) lines.clear();
    this.#linesOf = scope;
    const add = (name: string, last = lines.get(name)) => {
      if (lines.has(name) || lines.size < MOST_LINES) lines.set(name, last);
    };
    if (by === this.#by) { for (const name of this.#ticked) add(name); }
    if (preview.isOutdated) return;
    for (const choice of preview.body?.choices ?? []) add(choice.by, choice);
    for (const name of fields.find(({ name }) => name === by)?.values ?? []) add(name);
  }

  #line({ by, silent_for }: RuleKeys, name: string, last: DeviceChoice | undefined): Content {
    const checked = by === this.#by && this.#ticked.includes(name);
    const onchange = () => {
      this.#beginChange(by!);
      this.#ticked = checked
        ? this.#ticked.filter((each) => each !== name)
        : [...this.#ticked, name];
      state.draw();
    };
    const value = silent_for === undefined ? last?.value ?? "" : "";
    const shown = `${typeof value === "number" ? withFewDecimals(value) : value}`;
    return h(
      "label",
      { key: name },
      h("input", { type: "checkbox", name: "devices", value: name, checked, onchange }),
      h("bdi", null, name),
      last && h("span", null, h("strong", null, shown), " ", ago(last.received_at)),
    );
  }

  draw(rule: RuleKeys, preview: PreviewFeed, fields: readonly FieldFacts[]): Content {
    const { by } = rule;
    if (by === undefined) return undefined;
    this.#collect(rule, preview, fields);
    const lines = Array.from(this.#lines, ([name, last]) => this.#line(rule, name, last));
    const type = (text: string) => {
      this.#beginChange(by);
      this.#typed = text;
    };
    return [
      lines.length > 0 && h(
        "div.field",
        { key: "ticks", id: "rule-devices", role: "group", "aria-label": "Devices to watch" },
        h("span", null, "Tick the devices to watch, or none to watch all"),
        h("div.choices", null, lines),
      ),
      textField(
        "more_devices",
        `Or type their ${by}, with commas between`,
        by === this.#by ? this.#typed : "",
        type,
      ),
      !preview.isOutdated && preview.body && unheardNote(preview.body),
    ];
  }
}

function unheardNote({ has_rows, unheard = [] }: RulePreview): Content {
  return has_rows && unheard.length > 0 && h(
    "p.warn",
    { key: "unheard", id: "unheard-devices" },
    [
      "The table has no recent reading of ",
      code(unheard.join(", ")),
      ". The spelling must be exact.",
    ],
  );
}

/** After a new battery, both the rule on the value and that on silence need the new id. */
export function otherListsNote({ name, rule: was }: SavedRule, { devices }: RuleKeys): Content {
  const removed = was.devices?.filter((each) => !devices?.includes(each)) ?? [];
  return savedFeed().body?.rules.map(({ name: other, rule }) => {
    const left = removed.filter((each) => rule.devices?.includes(each));
    return other !== name && rule.table === was.table && rule.by === was.by && left.length > 0 && h(
      "p.warn",
      { key: `list of ${other}` },
      ["The alert ", code(rule.title ?? other), " also lists ", code(left.join(", "))],
      `. If the device has a new ${was.by}, change that alert too.`,
    );
  });
}
