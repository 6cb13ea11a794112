/** What differs between the tests of release 1c7a1f63 and today's executable. */
import { KILLED_MIGRATION } from "./first_two_releases.ts";
import {
  CURRENT_GATEWAYS,
  KILLED_CONVERSION,
  LATER_EXCEPTIONS,
  LATER_NOT_BLACK_BOX,
  STARTED_FROM_SOURCE,
  withHistory,
  withVersion,
} from "./later_releases.ts";
import { MOVED_VIEWS } from "./page_tabs.ts";
import {
  FOLDED_YAML,
  FOLDED_YAML_OF_SENSORS,
  NAME_OF_A_PIN,
  PICKED_STATES,
  RANGE_OF_A_RULE,
} from "./page_wording.ts";
import type { Release } from "./release.ts";

export const RELEASE_1C7A1F63: Release = {
  commit: "1c7a1f63",
  notBlackBox: LATER_NOT_BLACK_BOX,
  rewrittenHelpers: {
    "bridge/peers.ts": "It has a further getter.",
    "support/broker_process.ts":
      "It fails at a broken invariant, and waits longer for a test's own command.",
    "support/shell_broker.ts":
      "It fails at a broken invariant, and may signal a process that has just ended.",
    "support/wire.ts": "It compares the same fields with less work.",
    "support/mqtt_server_packets.ts": "It decodes with fewer copies.",
    "alerts/site.ts": "It sends the same packets in one write.",
    "amqp/support/amqp_bytes.ts": "It knows a further method.",
    "amqp/support/client.ts": "It reads into one buffer.",
    "bridge/sites.ts": "It can start another command.",
    "interop/postgresql/support/server.ts": "It keeps a copy of what initdb made.",
    "upgrade/contents.ts": "It lists a further release.",
  },
  exceptions: [
    ...MOVED_VIEWS,
    FOLDED_YAML,
    FOLDED_YAML_OF_SENSORS,
    ...LATER_EXCEPTIONS.filter((exception) => exception !== KILLED_MIGRATION),
    ...PICKED_STATES,
    withVersion("0.6.0"),
    CURRENT_GATEWAYS,
    KILLED_CONVERSION,
    STARTED_FROM_SOURCE,
    {
      file: "interop/page_saving_test.ts",
      reason: "a test that forbids additions",
      detail: "The form for a text also offers not_equals, and the values that were seen.",
      replace: [[
        ":is(option, button, pre)",
        ":is(option:not([value=not_equals]), footer button, pre)",
      ]],
    },
    withHistory("bridge/gateway_releases_test.ts", "../compat/release.ts"),
    withHistory("crash/redelivered.ts", "../compat/release.ts"),
    withHistory("ingest/changes_test.ts", "../compat/release.ts"),
    withHistory("interop/postgresql/changes_test.ts", "../../compat/release.ts"),
    withHistory("interop/postgresql/resends_test.ts", "../../compat/release.ts"),
    NAME_OF_A_PIN,
    RANGE_OF_A_RULE,
  ],
};
