// Shows what an alert rule would watch, while the user fills in its form.
import type { PreviewDevice, RulePreview } from "../../src/operations/alerts/answers.ts";
import { type FieldFacts, neverRepeats } from "../../src/operations/topics/device_fields.ts";
import { withFewDecimals } from "../../src/platform/text/digits.ts";
import { code, errorText } from "../closed.ts";
import { type Content, h } from "../dom.ts";
import type { RuleKeys } from "../edits.ts";
import { exact, type Payload, payloadText, some } from "../figures.ts";
import { isNumeric, isSameField, routeOf, type TableRow } from "../open_table.ts";
import { lastMessageRoute } from "../payload.ts";
import { limitPlot } from "../plot/limits.ts";
import { type Feed, feed, state, withQuery } from "../state.ts";
import { ago, badge } from "../table.ts";
import { examplesOf } from "./device_menu.ts";

const LONGEST_PAYLOAD = 400;
const MOST_NAMED_FIELDS = 3;

export interface PreviewFeed extends Feed<RulePreview> {
  /** True while `body` is that of the rule as it was before the last change. */
  readonly isOutdated: boolean;
}

/** A limit that is still being typed is left out, so that the devices stay in view. */
export function previewFeed(rule: RuleKeys): PreviewFeed {
  const { table, topic, by, value } = rule;
  const [above, below] = [rule.above, rule.below].map((text = "") =>
    /\d/.test(text) ? text : undefined
  );
  const [equals, not_equals] = [rule.equals, rule.not_equals].map((text) => text || undefined);
  const silent_for = /\D/.test(rule.silent_for ?? "") ? rule.silent_for : undefined;
  const keys = { topic, by, value, above, below, equals, not_equals, silent_for };
  const route = withQuery(`${routeOf(table!)}/alert-preview`, keys);
  const answer = feed<RulePreview>("rule preview", route, { everyMs: 5_000 });
  return { ...answer, isOutdated: answer.answered !== route };
}

/** Returns the rule's one topic, if the table has no row of it and the operator may see its messages. */
function awaitedTopic({ topic }: RuleKeys, { body }: PreviewFeed): string | undefined {
  const isAwaited = body?.has_rows === false && state.me.messages && !/[+#]/.test(topic ?? "#");
  return isAwaited ? topic : undefined;
}

/** Returns the fields that can be the rule's `by`. Before the first row, the topic's messages show them. */
export function fieldsFor(
  rule: RuleKeys,
  table: TableRow | undefined,
  preview: PreviewFeed,
): readonly FieldFacts[] {
  const topic = awaitedTopic(rule, preview);
  if (topic === undefined) return preview.body?.fields ?? [];
  const route = withQuery("messages/suggestion", { topic, choices: "true" });
  const { body } = feed<{ fields?: FieldFacts[] }>("rule fields", route, { everyMs: 15_000 });
  return (body?.fields ?? []).flatMap((field) => {
    const { name } = table?.columns.find(({ path }) =>
      path && isSameField(path.join("."), field.name)
    ) ?? {};
    return name === undefined || name === rule.value || field.present === 0
      ? []
      : { ...field, name };
  });
}

function beforeRows(rule: RuleKeys, preview: PreviewFeed): Content {
  const topic = awaitedTopic(rule, preview);
  const message = topic &&
    feed<{ message: Payload | null }>("rule message", lastMessageRoute(topic)).body?.message;
  return [
    firstRowNote(rule),
    message &&
    h(
      "p",
      null,
      badge("not yet watched"),
      " ",
      code(payloadText(message).slice(0, LONGEST_PAYLOAD)),
    ),
  ];
}

export function firstRowNote({ topic }: RuleKeys): Content {
  return h(
    "p",
    { key: "first-row" },
    `The table has no row ${topic ? "of this topic " : ""}yet, `,
    "so the rule begins with the next message. It does not judge a value that came before.",
  );
}

function limitsOf({ above, below }: RuleKeys): number[] {
  return [above ?? "", below ?? ""].filter(isNumeric).map(Number).filter(Number.isFinite);
}

function deviceLine(rule: RuleKeys, device: PreviewDevice): Content {
  const { topic, by, value, received_at, meets, dismissed } = device;
  const shown = typeof value === "number" ? withFewDecimals(value, limitsOf(rule)) : value;
  return h(
    "li",
    { key: JSON.stringify([topic, by]) },
    h("bdi", null, by === undefined ? topic : topic === rule.topic ? by : `${by} on ${topic}`),
    h(
      "strong",
      null,
      rule.silent_for === undefined && (shown === "" ? "empty" : `${shown ?? "–"}`),
    ),
    h("span.quiet", null, ago(received_at)),
    dismissed
      ? badge("dismissed")
      : meets !== null && (meets ? badge("would fire", "bad") : badge("well", "good")),
  );
}

function warnings({ by, value }: RuleKeys, { fields, total }: RulePreview): Content[] {
  const own = fields.find(({ name }) => name === by);
  // A text says more to a person than a number does.
  const isNumber = ({ examples }: FieldFacts) => Number(examples.every(isNumeric));
  const splitting = fields.filter(({ splits }) => splits).sort((a, b) => isNumber(a) - isNumber(b));
  return [
    total === 0 && !own?.missing &&
    [
      "No recent row has a value of ",
      code(value ?? ""),
      " that this rule can judge, so it may never fire.",
    ],
    splitting.length > 0 && [
      "Readings that differ in ",
      splitting.slice(0, MOST_NAMED_FIELDS).map((
        field,
        i,
      ) => [i > 0 && " or ", code(field.name), ` (${examplesOf(field)})`]),
      " would share one alert. If these are several devices, a healthy one hides a bad one, so tell them apart.",
    ],
    !!own?.missing &&
    [`The rule would ignore ${some(own.missing, "recent reading")} without `, code(own.name), "."],
    own && neverRepeats(own) &&
    [
      "No value of ",
      code(own.name),
      " has come twice. If it is new in each reading, each raises an alert that never ends.",
    ],
  ].filter(Boolean);
}

function deviceList(rule: RuleKeys, body: RulePreview): Content {
  const { devices, total, meeting, complete } = body;
  const isJudged = devices.some(({ meets }) => meets !== null);
  const hasPlot = total > 0 && (rule.above ?? rule.below) !== undefined;
  return [
    h(
      "h3",
      null,
      `The rule would watch ${complete ? "" : "at least "}${some(total, "device")}`,
      isJudged && `, and ${some(meeting, "meets", "meet")} the condition now`,
    ),
    warnings(rule, body).map((text) => h("p.warn", null, text)),
    h("ul", { key: "devices" }, devices.map((device) => deviceLine(rule, device))),
    total > devices.length &&
    h("p.about", null, `${exact(total - devices.length)} more are not listed.`),
    !complete && h("p.about", null, "The preview reads only the newest rows."),
    hasPlot &&
    limitPlot(
      { table: rule.table, topic: rule.topic, by: rule.by, field: rule.value! },
      limitsOf(rule),
    ),
  ];
}

export function previewSection(rule: RuleKeys, preview: PreviewFeed): Content {
  const { body, error, isOutdated } = preview;
  return h(
    "div",
    { key: "preview", id: "rule-preview", "aria-busy": isOutdated && !error && "true" },
    error
      ? h("p.warn", null, "No preview: ", errorText(error))
      : !body
      ? h("p.quiet", null, "Reading…")
      : body.has_rows || !body.complete
      ? deviceList(rule, body)
      : beforeRows(rule, preview),
  );
}
