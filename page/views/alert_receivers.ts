// Says who receives alerts, sends them a test, and shows the lines that bring alerts to a phone.
import type { AlertReceiver, AlertsStatus } from "../../src/operations/alerts/answers.ts";
import { ALERT_TEST } from "../../src/topics/filter.ts";
import { closedButton, code, DELETING, howToReload, startWithFile, steps } from "../closed.ts";
import { snippet } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { exact } from "../figures.ts";
import { ask, type Feed, feed, type RouteError, state } from "../state.ts";
import { ago, badge, waiting } from "../table.ts";

/** Whoever knows a topic of ntfy can read it, so the page makes one up. */
const NTFY_TOPIC = `saguin-${crypto.getRandomValues(new BigUint64Array(1))[0].toString(36)}`;

const PHONE = `    peer: "https://ntfy.sh/${NTFY_TOPIC}?tpl=1&m={{.text}}"
    format: raw
    max_publish_rate: 1
    send_existing_values: true
    keep: 16MiB
    topics:
      - {direction: out, filter: "$SYS/alerts/#"}
`;

const OUTCOMES = {
  waiting: ["has not taken the test yet", "warn"],
  taken: ["took the test", "good"],
  sent: ["was sent the test at QoS 0", "good"],
  dropped: ["did not take the test", "bad"],
  unmatched: ["has no filter for the test", "warn"],
} as const;

const testing: { isBusy?: boolean; error?: RouteError } = {};

export function alertsStatusFeed(): Feed<AlertsStatus> {
  return feed<AlertsStatus>("alerts status", "alerts/status");
}

async function sendTest(): Promise<void> {
  if (testing.isBusy) return;
  Object.assign(testing, { isBusy: true, error: undefined });
  state.draw();
  await ask<AlertsStatus>("alerts/test", { method: "POST" })
    .then((body) => alertsStatusFeed().body = body, (error) => testing.error = error);
  testing.isBusy = false;
  state.draw();
}

function testLine({ tested_at }: AlertsStatus): Content {
  const button = { id: "send-test", "aria-disabled": testing.isBusy && "true", onclick: sendTest };
  return h(
    "p",
    { key: "test" },
    state.me.deletes ? h("button", button, "Send a test") : closedButton("Send a test", DELETING),
    testing.error
      ? h("span.warn", { role: "alert" }, ` The test failed: ${testing.error.message}`)
      : tested_at &&
        h("span.quiet", null, " Sent ", ago(tested_at), " on ", code(ALERT_TEST)),
  );
}

function receiverLine({ kind, name, connected, test }: AlertReceiver): Content {
  const [text, tone] = test ? OUTCOMES[test.outcome] : [];
  return h(
    "li",
    null,
    name === null ? `A ${kind} ` : [`The ${kind} `, code(name), " "],
    !connected && [badge(kind === "subscriber" ? "away" : "down", "warn"), " "],
    text && badge(text, tone),
    test?.reason && h("div.quiet", null, test.reason),
  );
}

/** A file can have each key only once, so the lines for a key that it has go below that key. */
function howToAdd(phone: string | undefined, needsBroker: boolean): Content {
  const needsPhone = phone !== undefined;
  const { files, bridges, alert_rules, config_file } = state.me;
  const file = files ? code(files.configuration) : "the configuration file";
  const parts = [
    ...needsPhone ? [{ key: "bridges", lines: `  ${phone}:\n${PHONE}`, isThere: bridges }] : [],
    ...needsBroker ? [{ key: "alerts", lines: "  broker: true\n", isThere: !!alert_rules }] : [],
  ];
  const atEnd = parts.map(({ key, lines, isThere }) => isThere ? "" : `${key}:\n${lines}`).join("");
  return steps(
    needsPhone && ["Install the app ntfy, and subscribe to the topic ", code(NTFY_TOPIC), "."],
    ...parts.map(({ key, lines, isThere }) =>
      isThere &&
      [
        "Write this under ",
        code(key),
        " in ",
        file,
        ", indented like the keys there.",
        snippet(lines),
      ]
    ),
    atEnd !== "" && ["Add these lines at the end of ", file, ".", snippet(atEnd)],
    config_file ? howToReload() : startWithFile(),
  );
}

/** @param rule the name of the rule that has just been saved */
export function alertReceivers(rule?: string): Content {
  const answer = alertsStatusFeed();
  if (!answer.body) return waiting(answer);
  const { enabled, broker, rules, receivers, receivers_total: total } = answer.body;
  const isReceived = rules.find(({ name }) => name === rule)?.is_received ?? total > 0;
  // A subscriber that is away may be a forgotten session.
  const needsPhone = rules.some(({ is_received }) => !is_received) ||
    !receivers.some(({ kind, connected }) => connected || kind !== "subscriber");
  const phone = receivers.some(({ name }) => name === "phone") ? "all_alerts" : "phone";
  return h(
    "div",
    { key: "receivers", id: "alert-receivers" },
    !isReceived &&
      h(
        "p.warn",
        null,
        `No webhook, bridge or subscriber receives ${rule ? "this alert" : "the alerts"}.`,
      ),
    total > 0 && [
      h("p", null, isReceived ? "Alerts go to:" : "Other alerts go to:"),
      h(
        "ul",
        { "aria-live": "polite" },
        receivers.map(receiverLine),
        total > receivers.length && h("li", null, `${exact(total - receivers.length)} more`),
      ),
      enabled && testLine(answer.body),
    ],
    !broker &&
      h(
        "p.warn",
        null,
        "Without ",
        code("alerts.broker"),
        ", the broker's own problems raise no alert, so a full disk reaches no phone.",
      ),
    needsPhone && h("h3", null, "To get alerts on a phone"),
    (needsPhone || !broker) && howToAdd(needsPhone ? phone : undefined, !broker),
  );
}
