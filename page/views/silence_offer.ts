// Says where a rule on silence is safe, and offers one beside a rule that lists its devices.
import { looksLikeZigbee } from "../../src/operations/devices/zigbee.ts";
import { code } from "../closed.ts";
import { type Content, h } from "../dom.ts";
import {
  type RuleKeys,
  savedFeed,
  type SavedRule,
  Saving,
  showEditForm,
  textField,
} from "../edits.ts";
import { selected, type SelectedTable, type TableRow } from "../open_table.ts";
import { state } from "../state.ts";
import { unusedName } from "./rule_name.ts";

/**
 * Returns the column that a rule on silence watches. The device's own time tells a new report from
 * an old one that a gateway sends again. Without it, the rule counts every message, and not those with
 * the plotted value, since many devices send a value only when it changes.
 */
export function timeColumn({ columns }: SelectedTable): string | undefined {
  return columns.find(({ type }) => type === "TIMESTAMP")?.name;
}

/** Says why a rule on silence would raise or resolve alerts falsely, if it would. */
export function whyNoSilence(source: SelectedTable): string | undefined {
  const { single, columns, filters, selection: { topic } } = source;
  if (timeColumn(source) !== undefined) return undefined;
  if (single) return "single values are often sent only when they change";
  const isZigbee = looksLikeZigbee(topic ? [topic] : filters, columns.map(({ name }) => name));
  return isZigbee ? "Zigbee2MQTT repeats the states of dead devices when it starts" : undefined;
}

function whyUnsafe({ above, below }: RuleKeys, source: SelectedTable): string | undefined {
  if (source.sparkplug) return "Sparkplug reports only changes";
  if ((above ?? below) === undefined) return "a state is often sent only when it changes";
  return whyNoSilence(source);
}

/** Returns true if saved rules watch the silence of all these devices. */
function hasSilenceRule({ table, topic, by, devices = [] }: RuleKeys): boolean {
  const others = savedFeed().body?.rules.map(({ rule }) => rule).filter((rule) =>
    rule.silent_for !== undefined && rule.table === table && rule.by === by &&
    (rule.topic ?? topic) === topic
  );
  return devices.every((name) => others?.some((rule) => rule.devices?.includes(name) ?? true));
}

/** Keeps one form's choice of a second rule, on silence, and saves that after the form's own change. */
export class SilenceChoice {
  #isTicked = false;
  #period = "6h";

  /** Returns the rule with its period, if the user wants it. */
  wanted(offered: SavedRule | undefined): SavedRule | undefined {
    if (!this.#isTicked || offered === undefined) return undefined;
    const { repeat_interval, ...keys } = offered.rule;
    return { ...offered, rule: { ...keys, silent_for: this.#period.trim(), repeat_interval } };
  }

  #periodField(): Content {
    const label = "After this long; several times its usual pause";
    return textField("silent_for", label, this.#period, (text) => this.#period = text);
  }

  draw(label: string): Content {
    const onchange = () => {
      this.#isTicked = !this.#isTicked;
      state.draw();
    };
    const box = h("input", {
      type: "checkbox",
      name: "silence",
      checked: this.#isTicked,
      onchange,
    });
    return [
      h("div.choices", { key: "silence" }, h("label", null, box, label)),
      this.#isTicked && this.#periodField(),
    ];
  }

  /**
   * Saves the rule if it is wanted, and then calls `done`. A refusal opens a form for it.
   * @param first names what has been saved already
   */
  async save(
    offered: SavedRule | undefined,
    first: string,
    done: (second?: SavedRule) => void,
  ): Promise<void> {
    if (this.wanted(offered) === undefined) return done();
    const submission = () => {
      const second = this.wanted(offered)!;
      return { edit: { change: "add-rule", ...second } as const, done: () => done(second) };
    };
    const saving = new Saving();
    await saving.send(submission());
    if (!saving.wasRefused) return;
    showEditForm("The alert on silence is missing", () => ({
      ...submission(),
      fields: [h("p", null, `Only ${first} was saved.`), this.#periodField()],
    }), saving);
  }
}

/** Offers a rule on silence in the form of a rule that lists its devices. */
export class SilenceOffer {
  readonly #choice = new SilenceChoice();

  constructor(private readonly table: TableRow | undefined) {}

  /** Returns undefined if the rule needs no second one. */
  #sourceOf(rule: RuleKeys): SelectedTable | undefined {
    const { devices, silent_for, topic, by } = rule;
    if (devices === undefined || silent_for !== undefined || hasSilenceRule(rule)) return undefined;
    return this.table && selected(this.table, { topic, by, field: "" });
  }

  #offered({ name, rule }: SavedRule): SavedRule | undefined {
    const source = this.#sourceOf(rule);
    if (!source || whyUnsafe(rule, source)) return undefined;
    const { table, topic, by, devices, repeat_interval } = rule;
    return {
      name: unusedName(name, "silent"),
      rule: { table, topic, by, devices, value: timeColumn(source), repeat_interval },
    };
  }

  /** Returns the second rule, if the user wants one. */
  beside(first: SavedRule): SavedRule | undefined {
    return this.#choice.wanted(this.#offered(first));
  }

  draw(rule: RuleKeys): Content {
    const source = this.#sourceOf(rule);
    if (source === undefined) return undefined;
    const why = whyUnsafe(rule, source);
    return [
      h(
        "p.about",
        { key: "new id", id: "silence-note" },
        [
          "A sensor may get another ",
          code(rule.by!),
          " with a new battery, which this rule would miss. ",
        ],
        "The tab Alerts shows when each was last heard.",
        why && ` An alert on their silence could be false, because ${why}.`,
      ),
      !why && this.#choice.draw("Also alert when one falls silent"),
    ];
  }

  save(first: SavedRule, done: (second?: SavedRule) => void): Promise<void> {
    return this.#choice.save(this.#offered(first), `the alert ${first.name}`, done);
  }
}
