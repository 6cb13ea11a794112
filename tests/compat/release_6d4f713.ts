/** What differs between the tests of release 6d4f713 and today's executable. */
import { type Exception, fewer, SLOW_RABBITMQ } from "./exception.ts";
import { NOT_BLACK_BOX, SHARED_EXCEPTIONS } from "./first_two_releases.ts";
import { CHARTS_VIEW, VIEWS_IN_TABS } from "./page_tabs.ts";
import { PAGE_BUTTONS } from "./page_wording.ts";
import type { Release } from "./release.ts";

const STORED_FILES = import.meta.resolve("./stored_files.ts");
const POSTGRESQL_SUPPORT = "../../../today/tests/interop/postgresql/support/";

const CHANGES_OF_THE_BROKER: readonly Exception[] = [PAGE_BUTTONS, {
  file: "amqp/management/api_test.ts",
  reason: "input that is newly accepted",
  detail: "The management API has policies, so another route stands for a missing one.",
  replace: [[`[404, "GET policies"]`, `[404, "GET shovels"]`]],
}, {
  file: "ingest/questions_test.ts",
  reason: "input that is newly accepted",
  detail: "An answer of more than 200,000 points is streamed, and is no longer refused.",
  replace: [[
    `[
        "series?values=site,device,ts,value,note,topic,received_at",
        /more than 200000 points; ask for/,
      ],`,
    "",
  ]],
}, {
  file: "ingest/upkeep_test.ts",
  reason: "a corrected wrong result",
  detail: "The number 5 is a misfit of a TIMESTAMP column, and no longer a time in 1970.",
  replace: [["ts: 5,", "ts: 1767225605,"], ['{"ts":5}', '{"ts":1767225605}']],
}, {
  file: "ingest/retention_test.ts",
  reason: "a corrected wrong result",
  detail: "The number 5 is a misfit of a TIMESTAMP column, and no longer a time in 1970.",
  replace: [["ts: 5,", "ts: 1767225605,"]],
}, {
  file: "ingest/columns_test.ts",
  reason: "a corrected wrong result",
  detail: "The numbers 100 and 101 are misfits of a TIMESTAMP column, and no longer times in 1970.",
  replace: [["[100_000, 21.3,", "[null, 21.3,"], ["[101_000, ", "[null, "]],
}, {
  file: "interop/postgresql/support/twins.ts",
  reason: "a corrected wrong result",
  detail: 'A TEXT column keeps the word true, which the release changed to "1".',
  replace: [['"12", "true")', '"12", "1")']],
}, {
  file: "bridge/pairs_test.ts",
  reason: "a corrected wrong result",
  detail: "An acknowledged message on an ordinary topic is lost in an outage only with keep: none.",
  replace: [[`    rule("out", "#"),\n  ];`, `    rule("out", "#", { keep: "none" }),\n  ];`]],
}, {
  file: "bridge/inbound_test.ts",
  reason: "a corrected wrong result",
  detail: "An oversized inbound message is discarded and counted, and no longer stops the bridge.",
  replace: [[
    `(await site.bridge(({ state }) => state === "stopped")).reason!`,
    "(await site.bridge(({ last_drop }) => /max_message_size/.test(last_drop!))).last_drop!",
  ]],
}];

const CHANGES_OF_THE_TESTS: readonly Exception[] = [
  {
    file: "interop/page_test.ts",
    reason: "a step that uses the release's own source",
    detail: "The step reads the SVG elements of the release's plots. uPlot draws on a canvas.",
    replace: [
      ["[data-series=connected] svg", "[data-series=connected] .u-over"],
      [
        `const line = await browser.evaluate<string>(
        "document.querySelector('[data-series=connected] .line').getAttribute('d')",
      );
      assert.ok(line.split("M").length > 2, "the outage is a gap");`,
        "",
      ],
    ],
  },
  {
    file: "interop/amqp/transcript.py",
    reason: "a test that forbids additions",
    detail: "Dead letters also have the x-last-death headers, which Debian's RabbitMQ 3 lacks.",
    replace: [[
      `print(f"{self.name}, {label} => {json.dumps(seen, default=plain, sort_keys=True)}", flush=True)`,
      `line = json.dumps(seen, default=plain, sort_keys=True)
        line = re.sub(r', "x-last-death-[a-z]+": "[^"]*"', "", line)
        print(f"{self.name}, {label} => {line}", flush=True)`,
    ]],
  },
  {
    file: "bridge/pairs_test.ts",
    reason: "a test that forbids additions",
    detail: "Only the release's own metrics are compared.",
    replace: [[
      `name.startsWith("saguin_bridge_")`,
      "BRIDGE_CATALOGUE.some(([known]) => known === name)",
    ]],
  },
  {
    file: "interop/postgresql/support/subject.ts",
    reason: "a step that uses the release's own source",
    detail: "Today's --check-storage checks the schemas that today's executable wrote.",
    replace: [[
      "export async function findingsIn(",
      `export { findingsIn } from "${STORED_FILES}";
async function releasedFindingsIn(`,
    ]],
  },
  {
    file: "interop/postgresql/moving_test.ts",
    reason: "a step that uses the release's own source",
    detail: "The release writes the first file, and today's providers read the moved copies.",
    replace: [[
      "const server = await",
      `import * as todaysSubject from "${POSTGRESQL_SUPPORT}subject.ts";
import * as todaysTwins from "${POSTGRESQL_SUPPORT}twins.ts";
const server = await`,
    ], [
      "openProvider(server, { ...EXTENSIONS, schema })",
      "todaysSubject.openProvider(server, { ...todaysTwins.EXTENSIONS, schema })",
    ], ["openFile(second)", "todaysTwins.openFile(second)"]],
  },
  {
    file: "interop/postgresql/support/twins.ts",
    reason: "a test that forbids additions",
    detail: "Today's AMQP store also loads definitions, which are empty in a release's file.",
    replace: [[
      "store.load(),\n    store.index(",
      "store.load().then((loaded) => ({ definitions: [], ...loaded })),\n    store.index(",
    ]],
  },
  {
    file: "upgrade/upgrade_test.ts",
    reason: "a step that uses the release's own source",
    detail: "The log line of an upgrade names today's schema version.",
    replace: [[
      "const FIXTURES =",
      `import { SCHEMA_VERSION as TODAYS_SCHEMA } from "${STORED_FILES}";
const FIXTURES =`,
    ], ["to=${SCHEMA_VERSION}", "to=${TODAYS_SCHEMA}"]],
  },
  fewer("crash/dead_letters_test.ts", "KILLS", "10", "3"),
  fewer("crash/groups_test.ts", "RECORDS", "100_000", "20_000"),
  fewer("bridge/bad_link_test.ts", "ROUNDS", "3", "1"),
  fewer("interop/postgresql/takeover_test.ts", "KILLS", "5", "2"),
  {
    file: "model/asking.ts",
    reason: "a settled difference between the releases",
    detail:
      "A group is served at QoS 2, which this model does not follow, so its members ask for QoS 1.",
    replace: [["shared && qos === 2 && readsLog(filter) ? 2 : granted", "granted"]],
  },
];

export const RELEASE_6D4F713: Release = {
  commit: "6d4f713",
  notBlackBox: NOT_BLACK_BOX,
  rewrittenHelpers: {
    "support/broker_process.ts": "It has further options.",
  },
  exceptions: [
    VIEWS_IN_TABS,
    CHARTS_VIEW,
    SLOW_RABBITMQ,
    ...SHARED_EXCEPTIONS,
    ...CHANGES_OF_THE_BROKER,
    ...CHANGES_OF_THE_TESTS,
  ],
};
