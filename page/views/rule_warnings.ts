// Says why an alert rule may never fire or never end, by what its devices have sent.
import type { RulePreview } from "../../src/operations/alerts/answers.ts";
import {
  areStates,
  type FieldFacts,
  hasNewUuids,
  neverRepeats,
} from "../../src/operations/topics/device_fields.ts";
import { beforeNul } from "../../src/operations/topics/values.ts";
import { covers } from "../../src/topics/filter.ts";
import { code } from "../closed.ts";
import { type Content, h } from "../dom.ts";
import type { RuleKeys } from "../edits.ts";
import { some } from "../figures.ts";
import type { TableRow } from "../open_table.ts";
import { examplesOf, likeliestFirst } from "./device_menu.ts";
import { offeredValues } from "./state_values.ts";

const MOST_NAMED_FIELDS = 3;

const warning = (...text: Content[]) => h("p.warn", null, text);

function named(fields: readonly FieldFacts[]): Content {
  return likeliestFirst(fields).slice(0, MOST_NAMED_FIELDS)
    .map((field, i) => [i > 0 && " or ", code(field.name), ` (${examplesOf(field)})`]);
}

export function beyondTable({ topic }: RuleKeys, table: TableRow | undefined): Content {
  const isWider = topic !== undefined && /[+#]/.test(topic) && table !== undefined &&
    !table.sparkplug && !table.filters.some((filter) => covers(filter, topic));
  return isWider &&
    warning(
      "The table stores only ",
      code(table.filters.join(", ")),
      ". The rule watches another device only once you keep its history in this table.",
    );
}

function ofOwnField({ devices }: RuleKeys, own: FieldFacts | undefined): Content {
  return own && [
    own.missing > 0 &&
    warning(
      `The rule would ignore ${some(own.missing, "recent reading")} without `,
      code(own.name),
      ".",
    ),
    devices === undefined && (neverRepeats(own) || hasNewUuids(own)) &&
    warning(
      "No value of ",
      code(own.name),
      " has come twice. If it is new in each reading, each raises an alert that never ends.",
    ),
  ];
}

function sharedAlert({ fields }: RulePreview, own: FieldFacts | undefined): Content {
  const { usable, others } = Object.groupBy(
    fields.filter(({ splits }) => splits),
    (field) => field.lacks_column ? "others" : "usable",
  );
  const remedy = (own?.distinct ?? 0) > 1
    ? "A rule takes one field. If none is enough, let the sender use a topic for each device."
    : "Choose the field that names them above.";
  return (usable || others) && warning(
    [
      "Readings that differ in ",
      named([...usable ?? [], ...others ?? []]),
      " would share one alert. ",
    ],
    "If these are several devices, a healthy one hides a bad one. ",
    others && ["The table has no column for ", code(others[0].name), ", so add one in its file. "],
    usable && remedy,
  );
}

/** A text that differs only in case, spaces or a NUL from one that is offered is probably mistyped. */
export function mistyped(
  { equals, not_equals: typed = equals }: RuleKeys,
  { values }: RulePreview,
): Content {
  if (!typed || values.includes(typed)) return undefined;
  const plain = (text: string) => beforeNul(text).trim().toLowerCase();
  const meant = [...values, ...offeredValues(values)].find((value) =>
    plain(value) === plain(typed)
  );
  return meant === undefined || meant === typed
    ? h("p.about", null, "No recent reading is ", code(typed), ". The spelling must be exact.")
    : warning(
      `The devices ${values.includes(meant) ? "" : "probably "}send `,
      code(meant),
      ", which is not ",
      code(typed),
      ".",
    );
}

export function warningsOnRows(rule: RuleKeys, preview: RulePreview): Content {
  const own = preview.fields.find(({ name }) => name === rule.by);
  return [
    preview.total === 0 && !own?.missing &&
    warning("No recent row has a value that this rule can judge, so it may never fire."),
    sharedAlert(preview, own),
    ofOwnField(rule, own),
    mistyped(rule, preview),
  ];
}

/** Without rows it is only known which fields differ in the topic's messages. */
export function warningsOnMessages(rule: RuleKeys, fields: readonly FieldFacts[]): Content {
  const own = fields.find(({ name }) => name === rule.by);
  const differing = fields.filter(({ changes, distinct, examples }) =>
    changes >= distinct && changes > (own?.changes ?? 0) && !areStates(examples)
  );
  return [
    differing.length > 0 &&
    h(
      "p",
      null,
      "Its messages differ in ",
      named(differing),
      ". If one of these names a device, choose it above, or the devices share one alert.",
    ),
    ofOwnField(rule, own),
  ];
}
