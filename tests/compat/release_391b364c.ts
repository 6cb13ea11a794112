/** What differs between the tests of release 391b364c and today's executable. */
import { KILLED_MIGRATION } from "./first_two_releases.ts";
import {
  KILLED_CONVERSION,
  LATER_EXCEPTIONS,
  LATER_NOT_BLACK_BOX,
  SLOW_START,
  STARTED_FROM_SOURCE,
  withHistory,
  withVersion,
} from "./later_releases.ts";
import type { Exception, Replacement } from "./exception.ts";
import {
  CARD_BELOW_A_PATH,
  CHARTS_BESIDE_PINS,
  ROW_OF_TABS,
  WIDTH_OF_CHARTS,
} from "./page_tabs.ts";
import { FOLDED_YAML, FOLDED_YAML_OF_SENSORS, NAME_OF_A_PIN } from "./page_wording.ts";
import type { Release } from "./release.ts";

/** The test asks as before that an outdated NDEATH is ignored. */
function withEarlierBirth(file: string, ...replace: Replacement[]): Exception {
  return {
    file,
    reason: "a corrected wrong result",
    detail: "An NDEATH whose bdSeq no birth had was ignored, so the test now sends that birth too.",
    replace,
  };
}

/** Puts `added` before the released text. */
const before = (released: string, added: string): Replacement => [released, added + released];

const UNKNOWN_BD_SEQ: readonly Exception[] = [
  withEarlierBirth(
    "alerts/senders_test.ts",
    before('said("NBIRTH", "n", 0), said("DBIRTH", "n/vat", 95)', 'said("NBIRTH", "n", 7), '),
    before('said("NBIRTH", "n", 3),', 'said("NBIRTH", "n", 2), '),
  ),
  withEarlierBirth("alerts/wills_test.ts", before('...all("NBIRTH", 1)', '...all("NBIRTH", 0), ')),
  withEarlierBirth(
    "alerts/dead_nodes.ts",
    before(
      'said("NBIRTH", node, 0, born),\n    said("NDATA"',
      '...n % fates.length === 1 ? [said("NBIRTH", node, 7, born - 1)] : [], ',
    ),
  ),
  withEarlierBirth(
    "interop/plant/page_test.ts",
    before(
      'bdSeq(1))],\n    [topic("DBIRTH"), sparkplug(now, ...declared(200, 5))],',
      'bdSeq(0))], [topic("NBIRTH", "line"), sparkplug(now, ',
    ),
  ),
  {
    file: "upgrade/sparkplug_alerts.ts",
    reason: "a corrected wrong result",
    detail: "The upgrade resolved the alert that 0.4.0 had raised for such an NDEATH.",
    replace: [['"dead/spBv1.0/g/NDEATH/alive resolved NBIRTH",', ""]],
  },
];

export const RELEASE_391B364C: Release = {
  commit: "391b364c",
  notBlackBox: LATER_NOT_BLACK_BOX,
  rewrittenHelpers: {
    "support/broker_process.ts": "It can configure alerts.",
    "alerts/site.ts": "It can publish bytes.",
    "bridge/peers.ts": "It also counts segments.",
    "operations/plant.ts": "It has a further operator.",
    "upgrade/contents.ts": "It lists a further release.",
  },
  exceptions: [
    ROW_OF_TABS,
    CHARTS_BESIDE_PINS,
    CARD_BELOW_A_PATH,
    WIDTH_OF_CHARTS,
    FOLDED_YAML,
    FOLDED_YAML_OF_SENSORS,
    // This release no longer has the test that `KILLED_MIGRATION` switches off.
    ...LATER_EXCEPTIONS.filter((exception) => exception !== KILLED_MIGRATION),
    ...UNKNOWN_BD_SEQ,
    withVersion("0.5.0"),
    SLOW_START,
    KILLED_CONVERSION,
    withHistory("ingest/changes_test.ts", "../compat/release.ts"),
    withHistory("interop/postgresql/changes_test.ts", "../../compat/release.ts"),
    STARTED_FROM_SOURCE,
    NAME_OF_A_PIN,
  ],
};
