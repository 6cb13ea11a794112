/** What differs between the tests of release fd7531d2 and today's executable. */
import { SLOW_RABBITMQ } from "./exception.ts";
import { KILLED_MIGRATION } from "./first_two_releases.ts";
import {
  CURRENT_GATEWAYS,
  LATER_EXCEPTIONS,
  LATER_NOT_BLACK_BOX,
  STARTED_FROM_SOURCE,
  TODAYS_SETUP,
  withHistory,
  withVersion,
} from "./later_releases.ts";
import { MOVED_VIEWS } from "./page_tabs.ts";
import { NAME_OF_A_PIN, PRESELECTED_TOPIC, RANGE_OF_A_RULE } from "./page_wording.ts";
import type { Release } from "./release.ts";

/** The release's tests have these changes already. */
const INCLUDED = [KILLED_MIGRATION, PRESELECTED_TOPIC, SLOW_RABBITMQ];

export const RELEASE_FD7531D2: Release = {
  commit: "fd7531d2",
  notBlackBox: {
    ...LATER_NOT_BLACK_BOX,
    "config/released_examples_test.ts": "It loads earlier examples with the release's own source.",
  },
  rewrittenHelpers: {
    "support/broker_process.ts": "It can write the line of defaults.",
    "support/small_disk.ts": "A private method is public.",
    "interop/first_alerts.ts": "It also checks the lines for a second phone.",
    "upgrade/contents.ts": "It lists a further release.",
  },
  exceptions: [
    ...MOVED_VIEWS,
    ...LATER_EXCEPTIONS.filter((exception) => !INCLUDED.includes(exception)),
    withVersion("0.8.0"),
    CURRENT_GATEWAYS,
    STARTED_FROM_SOURCE,
    TODAYS_SETUP,
    withHistory("bridge/gateway_releases_test.ts", "../compat/release.ts"),
    withHistory("crash/redelivered.ts", "../compat/release.ts"),
    withHistory("ingest/changes_test.ts", "../compat/release.ts"),
    withHistory("interop/postgresql/changes_test.ts", "../../compat/release.ts"),
    withHistory("interop/postgresql/resends_test.ts", "../../compat/release.ts"),
    withHistory("operations/saved/upgrade.ts", "../../compat/release.ts"),
    NAME_OF_A_PIN,
    RANGE_OF_A_RULE,
  ],
};
