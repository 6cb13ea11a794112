// Shows the lines that bring alerts to a phone, and that add the broker's own alerts.
import type { AlertsStatus, PhoneOffer } from "../../src/operations/alerts/answers.ts";
import { code, howToReload, startWithFile, steps } from "../closed.ts";
import { snippet } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { feed, state } from "../state.ts";
import { waiting } from "../table.ts";

const HEADING = "To get alerts on a phone";

/** ntfy refuses the dots, so lines that are pasted unchanged post to no topic that others can read. */
const PLACEHOLDER = "YOUR-TOPIC...";

function linesOf({ free_name, topic, configured }: PhoneOffer): string {
  const lines = `  ${free_name}:
    peer: "https://ntfy.sh/${topic ?? PLACEHOLDER}?tpl=1&m={{.text}}"
    format: raw
    max_publish_rate: 1
    send_existing_values: true
    keep: 16MiB
    topics:
      - {direction: out, filter: "$SYS/alerts/#"}
`;
  return configured?.is_public === false ? lines.replace("ntfy.sh", "YOUR-SERVER") : lines;
}

function howToSubscribe({ topic, configured, is_stored }: PhoneOffer): Content {
  return [
    "Install the app ntfy, and subscribe to ",
    topic
      ? ["the topic ", code(topic)]
      : configured
      ? ["the topic in that webhook's ", code("peer")]
      : "a topic that nobody can guess",
    configured?.is_public === false && ", on your own server",
    ".",
    !topic && [" Write it in the place of ", code(PLACEHOLDER), " below."],
    !configured && !state.me.deletes && " A login that may save is shown the broker's own topic.",
    is_stored === false &&
    h(
      "span.warn",
      null,
      " Storage is failing, so the page may show another topic later. The one that you paste counts.",
    ),
  ];
}

function configuredNote({ configured }: PhoneOffer): Content {
  return configured && h(
    "p",
    null,
    configured.name === null ? "A webhook" : ["The webhook ", code(configured.name)],
    " already posts to ntfy. If it takes all alerts, do only the first step, or each arrives twice.",
  );
}

/** A file can have each key only once, so the lines go below `bridges` if it has that. */
function howToAdd(phone: PhoneOffer): Content {
  const { files, bridges, config_file } = state.me;
  const file = files ? code(files.configuration) : "the configuration file";
  const lines = linesOf(phone);
  return steps(
    howToSubscribe(phone),
    bridges
      ? [
        "Write this under ",
        code("bridges"),
        " in ",
        file,
        ", indented like the keys there.",
        snippet(lines),
      ]
      : ["Add these lines at the end of ", file, ".", snippet(`bridges:\n${lines}`)],
    config_file ? howToReload() : startWithFile(),
  );
}

export function phoneLines({ is_forwarded }: AlertsStatus): Content {
  // This answer may wait for storage, which must not hold up the list of receivers.
  const answer = feed<AlertsStatus>("phone", "alerts/status?phone=true", { everyMs: 5_000 });
  const phone = answer.body?.phone;
  const shown = phone ? [configuredNote(phone), howToAdd(phone)] : waiting(answer);
  if (!is_forwarded) return [h("h3", null, HEADING), shown];
  return h("details", { key: "phone", id: "phone-lines" }, h("summary", null, HEADING), shown);
}
