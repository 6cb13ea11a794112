// Says who receives alerts, and sends them a test.
import type { AlertReceiver, AlertsStatus } from "../../src/operations/alerts/answers.ts";
import { ALERT_TEST } from "../../src/topics/filter.ts";
import { closedButton, code, DELETING } from "../closed.ts";
import { type Content, h } from "../dom.ts";
import { exact } from "../figures.ts";
import { ask, type Feed, feed, type RouteError, state } from "../state.ts";
import { ago, badge, section, waiting } from "../table.ts";
import { phoneLines } from "./phone_lines.ts";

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

/** @param rule the name of the rule that has just been saved */
export function alertReceivers(rule?: string): Content {
  const answer = alertsStatusFeed();
  if (!answer.body) return waiting(answer);
  const { broker, rules, receivers, receivers_total: total } = answer.body;
  const isReceived = rules.find(({ name }) => name === rule)?.is_received ?? total > 0;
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
      testLine(answer.body),
    ],
    !broker &&
      h(
        "p.warn",
        null,
        "With ",
        code("alerts.broker: false"),
        ", the broker's own problems raise no alert, so a full disk reaches no phone.",
      ),
    phoneLines(answer.body),
  );
}

export function receiversSection(): Content {
  const receivers = h("div.panel.receivers", null, alertReceivers());
  return section("receivers", "Receivers of alerts", undefined, receivers);
}
