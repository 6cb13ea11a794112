// Offers the table that keeps the history of a topic, with the steps that put it in force.
import { code, howToReload, startWithFile, steps } from "../closed.ts";
import { snippet } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { bytes, exact, some } from "../figures.ts";
import { feed, state, withQuery } from "../state.ts";
import { waiting } from "../table.ts";

interface Suggestion {
  readonly yaml: string;
  readonly by: readonly string[];
  readonly left_out: readonly string[];
  readonly filter: string;
  readonly topics: number;
  readonly row_days: number;
  readonly wait_seconds: number;
  readonly retained_key: { readonly in_yaml: boolean } | null;
  readonly rollup_days: number;
  readonly messages_per_day: number;
  readonly table_bytes: number;
  readonly rollup_bytes: number;
  readonly existing_routes: { readonly file: string; readonly indent: number } | null;
  readonly database: { readonly name: string; readonly is_new: boolean } | null;
}

/** Returns the lines to paste. A file can have only one key `ingest`, so a list gets one entry. */
function linesOf({ yaml, existing_routes: routes }: Suggestion): string {
  if (routes === null) return yaml;
  return yaml.replace(/^[^]*? routes:\n/, "").replace(/^ {4}/gm, " ".repeat(routes.indent));
}

function howToApply(
  { existing_routes: routes, database, retained_key, wait_seconds }: Suggestion,
): Content {
  const { config_file: hasFile, files } = state.me;
  const file = files
    ? code(files.configuration)
    : hasFile
    ? "the configuration file"
    : code("saguin.yaml");
  return steps(
    routes
      ? [
        "Add the lines to the list ",
        code("routes"),
        " under ",
        code("ingest"),
        " in ",
        code(routes.file),
        ".",
      ]
      : hasFile
      ? ["Add the lines at the end of ", file, "."]
      : ["Save the lines as ", file, ". If that file exists, add them to it."],
    retained_key?.in_yaml === false && [
      ["This topic is retained. Under ", code("broker"), ", add "],
      [code(`retained: {qos0_commit_interval: ${wait_seconds}s}`), ". "],
      ["If it has ", code("retained"), " already, add the key there."],
    ],
    database?.is_new && [
      ["A table needs a database. Under ", code("broker.storage"), ", add "],
      [code(`${database.name}: {type: sqlite}`), " to the ", code("providers"), ", and let "],
      [code("default"), " name the present provider."],
    ],
    !hasFile ? startWithFile() : database ? "Restart the broker." : howToReload(),
  );
}

function promises(suggestion: Suggestion): Content {
  const { filter, topics, row_days, rollup_days, table_bytes, rollup_bytes } = suggestion;
  return [
    h(
      "p",
      null,
      [
        "This table stores ",
        code(filter),
        topics > 1 && `, which is ${some(topics, "topic")} so far`,
      ],
      `. It keeps each message for ${row_days} days`,
      rollup_days > 0 &&
        `, and the mean, lowest and highest value of each hour for ${rollup_days} days`,
      ". Nothing changes for your devices.",
      suggestion.by.length > 0
        ? ` The readings of one topic are kept apart by ${suggestion.by.join(", ")}.`
        : rollup_days > 0 &&
          [" If several share a topic, add the column that names them to ", code("by"), "."],
    ),
    h(
      "p",
      null,
      "To spare an SD card, ",
      code("qos0_commit_interval"),
      ` writes QoS 0 readings in batches. A crash or power cut loses up to ${suggestion.wait_seconds} seconds of them.`,
      suggestion.retained_key &&
        " The same then holds for all retained QoS 0 messages, which need no table for that.",
    ),
    topics > 0 && h(
      "p",
      null,
      `At about ${exact(suggestion.messages_per_day)} messages a day, it grows to `,
      h("strong", null, `about ${bytes(table_bytes + rollup_bytes).replace(/(?<=\d\d)\.\d/, "")}`),
      " of disk. To use less, shorten the first ",
      code("retention_period"),
      ".",
    ),
  ];
}

export function keepHistory(topic: string): Content {
  const asked = withQuery("messages/suggestion", { topic });
  const answer = feed<Suggestion>(asked, asked, { everyMs: 15_000 });
  const { body } = answer;
  return h(
    "section.panel.advice.beside",
    { key: "advice", id: "keep-history" },
    h(
      "div.advice",
      null,
      h("h2", null, "Keep the history of this topic"),
      !body ? waiting(answer) : [
        promises(body),
        howToApply(body),
        body.yaml.includes("payload: sparkplug") &&
        h(
          "p.about",
          null,
          "Metrics that are sent by alias get their names at the next birth message.",
        ),
        body.left_out.length > 0 &&
        h(
          "p.about",
          null,
          `These fields get no column, and stay in the column doc: ${body.left_out.join(", ")}`,
        ),
      ],
    ),
    body && snippet(linesOf(body)),
  );
}
