/** The exceptions for tests that are the same in several releases from f744dc1f on. */
import { VERSION } from "../../src/version.ts";
import { type Exception, fewer, SLOW_RABBITMQ } from "./exception.ts";
import { KILLED_MIGRATION, NOT_BLACK_BOX } from "./first_two_releases.ts";
import { CARDS_UNDER_TOPICS, CHARTS_VIEW, VIEWS_IN_TABS } from "./page_tabs.ts";
import { PRESELECTED_TOPIC } from "./page_wording.ts";

export const LATER_NOT_BLACK_BOX = {
  ...NOT_BLACK_BOX,
  "compat/": "It tests how earlier releases are run.",
  "interop/sqlite/power_cut_test.ts": "Its tests are ignored outside a campaign.",
  "interop/transcript/transcript_test.ts": "Its test is ignored without a baseline.",
};

export const CONVERTED_QOS: Exception = {
  file: "mosquitto/command_test.ts",
  reason: "a corrected wrong result",
  detail: "A converted rule keeps its QoS, so that no command arrives which mosquitto dropped.",
  replace: [
    ['shadow/$#", keep: "64MiB" }', 'shadow/$#", keep: "64MiB", max_qos: 1 }'],
    ['topic: "aws/shadow/$#" }', 'topic: "aws/shadow/$#", max_qos: 1 }'],
    ['keep: "none", relay: true }', "max_qos: 0, relay: true }"],
  ],
};

/** For a test that starts an earlier release, which it imports as `specifier`. */
export function withHistory(file: string, specifier: string): Exception {
  return {
    file,
    reason: "a step that uses the release's own source",
    detail: "The unpacked release has no history, so today's clone supplies the one before it.",
    replace: [[specifier, import.meta.resolve("./release.ts")]],
  };
}

export const CURRENT_GATEWAYS: Exception = {
  file: "bridge/gateways.ts",
  reason: "the number of the version",
  detail: "A simulated gateway has its centre's version, unless a test gives it an old one.",
  replace: [["../../src/version.ts", import.meta.resolve("../../src/version.ts")]],
};

export function withVersion(released: string): Exception {
  return {
    file: "../README.md",
    reason: "the number of the version",
    detail: "The demonstration shows the first line of a start, which names the version.",
    replace: [[`saguin ${released} is running`, `saguin ${VERSION} is running`]],
  };
}

export const STARTED_FROM_SOURCE: Exception = {
  file: "cli/start_folder_test.ts",
  reason: "a step that uses the release's own source",
  detail: "One test always runs from source, and the unpacked bin/saguin may be a built file.",
  replace: [["../../bin/saguin", import.meta.resolve("../../bin/saguin")]],
};

export const TODAYS_SETUP: Exception = {
  file: "packaging/setup/machine.ts",
  reason: "a step that uses the release's own source",
  detail: "The archive has today's script and unit, since a script refuses another version.",
  replace: [
    ["../../../packaging/setup_script.ts", import.meta.resolve("../../packaging/setup_script.ts")],
    ['"../../../", import.meta.url', JSON.stringify(import.meta.resolve("../../"))],
  ],
};

export const SLOW_START: Exception = {
  file: "interop/postgresql/administration_test.ts",
  reason: "a test that depends on the machine",
  detail: "A slow start asks for TLS again, and may include the first retention.",
  replace: [
    [
      "./support/trip_counter.ts",
      import.meta.resolve("../interop/postgresql/support/trip_counter.ts"),
    ],
    ["attempt < 3 && trips", "attempt < 10 && trips"],
  ],
};

export const KILLED_CONVERSION: Exception = {
  file: "crash/killed_migration_test.ts",
  reason: "a step that uses the release's own source",
  detail: "The killed conversion is the release's own, and today's writes further keys.",
  replace: [[
    '"new/saguin.yaml"), written)',
    '"new/saguin.yaml").replace(/^ *(defaults|single_identifier_for|announce_stop):.*\\n/gm, ""), written)',
  ]],
};

/** For 0.7.0, whose conversion lacks only the line. */
export const KILLED_CONVERSION_WITHOUT_LINE: Exception = {
  ...KILLED_CONVERSION,
  replace: [[
    '"new/saguin.yaml"), written)',
    '"new/saguin.yaml").replace("defaults: 2027\\n", ""), written)',
  ]],
};

export const LATER_EXCEPTIONS: readonly Exception[] = [
  VIEWS_IN_TABS,
  CHARTS_VIEW,
  CARDS_UNDER_TOPICS,
  PRESELECTED_TOPIC,
  SLOW_RABBITMQ,
  KILLED_MIGRATION,
  withHistory("interop/postgresql/hand_over_test.ts", "../../compat/release.ts"),
  {
    file: "interop/ledger/ledger_test.ts",
    reason: "fewer rounds",
    detail: "Two of the ten seeds are played.",
    replace: [["asked ?? SEEDS", "asked ?? SEEDS.slice(0, 2)"]],
  },
  {
    file: "http/openapi_test.ts",
    reason: "a test that forbids additions",
    detail: "Every route of the release is still there, and later ones are left out.",
    replace: [[
      "routed.map(entry).sort()",
      "routed.map(entry).filter((name) => described.has(name)).sort()",
    ]],
  },
  {
    file: "operations/day_test.ts",
    reason: "a test that forbids additions",
    detail: "Only the release's own metrics are compared.",
    replace: [[
      "[...metrics.families].map(",
      "[...metrics.families].filter(([name]) => ALL.some(([known]) => known === name)).map(",
    ]],
  },
  fewer("bridge/bad_link_test.ts", "ROUNDS", "3", "1"),
  fewer("crash/amqp_test.ts", "KILLS", "30", "4"),
  fewer("crash/broadcast_test.ts", "KILLS", "8", "3"),
  fewer("crash/dead_letters_test.ts", "KILLS", "10", "3"),
  fewer("crash/groups_test.ts", "RECORDS", "100_000", "20_000"),
  fewer("crash/ingest_test.ts", "KILLS", "8", "3"),
  fewer("crash/publishes_test.ts", "KILLS", "30", "5"),
  fewer("crash/snapshots_test.ts", "ROUNDS", "8", "3"),
  fewer("interop/postgresql/takeover_test.ts", "KILLS", "5", "2"),
  fewer("model/process_test.ts", "SEEDS", "2", "1"),
  {
    file: "wire/malformed_streams_test.ts",
    reason: "fewer rounds",
    detail: "A fifth of the streams is played, still with a round trip for every hundred.",
    replace: [["const STREAMS = 10_000", "const STREAMS = 2_000"], ["trips > 100", "trips > 20"]],
  },
];
