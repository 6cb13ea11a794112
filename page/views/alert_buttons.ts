// The buttons that mute an alert, end a mute, and dismiss a retired device.
import { closedButton, DELETING } from "../closed.ts";
import { type Action, actionButton } from "../dialogs.ts";
import type { Content } from "../dom.ts";
import { some } from "../figures.ts";
import { state } from "../state.ts";
import type { Alert, FiringRule } from "./alerts.ts";

const MUTES = { "An hour": "1h", "8 hours": "8h", "A day": "1d", "A week": "7d" };

function deviceOf({ topic, by }: Alert): string {
  return by === undefined ? topic : `${by} on ${topic}`;
}

export function ruleNameOf({ table, title, rule }: Alert): string {
  return table === undefined ? "the broker" : title ?? `rule ${rule}`;
}

/** The broker's own alerts need the rights of Save. */
function muting({ table }: Alert, action: Omit<Action, "name">): Content {
  return table === undefined && !state.me.deletes
    ? closedButton(action.label, DELETING)
    : actionButton({ name: "mute-alert", ...action });
}

function mute(alert: Alert, more: Pick<Action, "label" | "body" | "question" | "consequence">) {
  return muting(alert, {
    ...more,
    answers: Object.fromEntries(
      Object.entries(MUTES).map(([text, period]) => [text, { for: period }]),
    ),
    done: (count) => `${some(count, "alert is", "alerts are")} muted.`,
  });
}

function unmute(alert: Alert, more: Pick<Action, "label" | "body" | "question">): Content {
  return muting(alert, {
    ...more,
    body: { ...more.body, for: "0s" },
    consequence: "Receivers then hear what is resolved, and what still fires.",
    done: () => "The mute has ended.",
  });
}

const SILENCE =
  "Until the mute ends, phones hear nothing, and neither do programs that act on alerts.";

export function muteButtons(alert: Alert): Content[] {
  const { rule, title, topic, by, table, muted_until } = alert;
  if (topic === "") return [];
  const body = { rule, topic, by };
  const what = table ? `“${title ?? rule}” for ${deviceOf(alert)}` : `the broker's alert ${topic}`;
  return [
    mute(alert, {
      label: muted_until ? "Change" : "Mute",
      body,
      question: `Mute ${what}${muted_until ? " anew, from now" : ""}?`,
      consequence: `${SILENCE} Then one message says whether it is resolved, or still fires. ` +
        `The page keeps showing it, and other ${table ? "devices" : "problems"} are not muted.`,
    }),
    muted_until && unmute(alert, { label: "Unmute", body, question: `Unmute ${what}?` }),
  ];
}

export function ruleButtons({ rule, firing, muted = 0, first }: FiringRule): Content[] {
  const name = ruleNameOf(first);
  return [
    muted > 0 &&
    unmute(first, {
      label: "Unmute all",
      body: { rule },
      question: `Unmute all alerts of ${name}?`,
    }),
    mute(first, {
      label: muted < firing ? "Mute all" : "Change",
      body: { rule },
      question: `Mute all ${some(firing, "alert")} of ${name}?`,
      consequence:
        `${SILENCE} Then each resolved alert gets its message, and one counts those that still fire. ` +
        (first.topic === "" ? "Those that were only counted so far get a message each. " : "") +
        "The page keeps showing them, and an alert that begins later is not muted." +
        (muted > 0 ? " This replaces their present mutes." : ""),
    }),
  ];
}

/** It is left out for an operator who may not use it, since few ever need it. */
export function dismissButton(alert: Alert): Content {
  const { table, topic, by } = alert;
  const name = "dismiss-device";
  return table !== undefined && topic !== "" && state.me.actions.includes(name) && actionButton({
    name,
    label: "Dismiss device",
    isQuiet: true,
    danger: true,
    body: { topic, by },
    question: `Is ${deviceOf(alert)} retired?`,
    consequence:
      "Dismissing tells all receivers that its alerts are resolved. They can fire again " +
      "with its next reading, so use Mute to keep a working device quiet. Its history stays.",
    done: () => "The device is dismissed.",
  });
}
