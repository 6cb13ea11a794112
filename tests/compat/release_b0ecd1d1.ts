/** What differs between the tests of release b0ecd1d1 and today's executable. */
import { SLOW_RABBITMQ } from "./exception.ts";
import { KILLED_MIGRATION } from "./first_two_releases.ts";
import {
  CURRENT_GATEWAYS,
  KILLED_CONVERSION_WITHOUT_LINE,
  LATER_EXCEPTIONS,
  LATER_NOT_BLACK_BOX,
  STARTED_FROM_SOURCE,
  withHistory,
  withVersion,
} from "./later_releases.ts";
import { MOVED_VIEWS } from "./page_tabs.ts";
import {
  NAME_OF_A_PIN,
  PICKED_STATES,
  PRESELECTED_TOPIC,
  RANGE_OF_A_RULE,
} from "./page_wording.ts";
import type { Release } from "./release.ts";

/** The release's tests have these changes already. */
const INCLUDED = [KILLED_MIGRATION, PRESELECTED_TOPIC, SLOW_RABBITMQ];
const SHARED_METHODS = "It sends the same through the methods of ProcessRig and BrokerProcess.";

export const RELEASE_B0ECD1D1: Release = {
  commit: "b0ecd1d1",
  notBlackBox: {
    ...LATER_NOT_BLACK_BOX,
    "wire/memory/repetition_test.ts": "It probes the release's own source, and fails on that.",
  },
  rewrittenHelpers: {
    "support/broker_process.ts": "It has further methods, which restart and reload.",
    "support/shell_broker.ts": "A command's time can begin later.",
    "support/bad_disk.ts": "It loads the same library through a link.",
    "alerts/site.ts": SHARED_METHODS,
    "bridge/sites.ts": SHARED_METHODS,
    "ingest/plant.ts": SHARED_METHODS,
    "operations/plant.ts": SHARED_METHODS,
    "upgrade/contents.ts": "It lists a further release.",
  },
  exceptions: [
    ...MOVED_VIEWS,
    ...LATER_EXCEPTIONS.filter((exception) => !INCLUDED.includes(exception)),
    KILLED_CONVERSION_WITHOUT_LINE,
    ...PICKED_STATES,
    withVersion("0.7.0"),
    CURRENT_GATEWAYS,
    STARTED_FROM_SOURCE,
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
