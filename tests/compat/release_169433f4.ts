/** What differs between the tests of release 169433f4 and today's executable. */
import {
  LATER_EXCEPTIONS,
  LATER_NOT_BLACK_BOX,
  SLOW_START,
  withHistory,
} from "./later_releases.ts";
import { CHARTS_BESIDE_PINS, ROW_OF_TABS } from "./page_tabs.ts";
import { FOLDED_YAML } from "./page_wording.ts";
import type { Release } from "./release.ts";

export const RELEASE_169433F4: Release = {
  commit: "169433f4",
  notBlackBox: LATER_NOT_BLACK_BOX,
  rewrittenHelpers: {
    "../src/storage/record.ts": "It has other types.",
    "support/wait.ts": "It polls less often, and waits longer for a busy machine.",
    "../src/platform/log/log.ts": "It describes an error that has no message.",
  },
  exceptions: [
    ROW_OF_TABS,
    CHARTS_BESIDE_PINS,
    FOLDED_YAML,
    ...LATER_EXCEPTIONS,
    SLOW_START,
    {
      file: "operations/counters.ts",
      reason: "a corrected wrong result",
      detail:
        "A reading on a boundary closes the bucket before it, and two zeros may be a dropout.",
      replace: [
        ["amount }): Reading", "amount }, i): Reading"],
        ["? 0 : value", "? Number(steps[i - 1]?.event === event) : value"],
        ["[start, 1_000]", "[start + 1, 1_000]"],
        ["[2, 4, 6]", "[4, 4, 4]"],
        ["[2, 2]);", "[4, 0]);"],
      ],
    },
    {
      file: "operations/suggested_tables_test.ts",
      reason: "a test that depends on the machine",
      detail: "It waited 30 s for rows that may themselves wait 30 s.",
      replace: [['FROM home_hourly") === rows)', 'FROM home_hourly") === rows, 90_000)']],
    },
    withHistory("ingest/changes_test.ts", "../compat/release.ts"),
    withHistory("interop/postgresql/changes_test.ts", "../../compat/release.ts"),
    {
      file: "alerts/alerts_test.ts",
      reason: "a test that forbids additions",
      detail: "An alert's message also has the fields broker and time.",
      replace: [[
        "since: body.since }",
        "since: body.since, broker: body.broker, time: body.time }",
      ]],
    },
  ],
};
