/** What differs between the tests of release 0ae012c6 and today's executable. */
import {
  LATER_EXCEPTIONS,
  LATER_NOT_BLACK_BOX,
  SLOW_START,
  withHistory,
} from "./later_releases.ts";
import { CARD_BELOW_A_PATH, CHARTS_BESIDE_PINS, ROW_OF_TABS } from "./page_tabs.ts";
import { FOLDED_YAML, FOLDED_YAML_OF_SENSORS, NAME_OF_A_PIN } from "./page_wording.ts";
import type { Release } from "./release.ts";

export const RELEASE_0AE012C6: Release = {
  commit: "0ae012c6",
  notBlackBox: LATER_NOT_BLACK_BOX,
  rewrittenHelpers: {
    "upgrade/contents.ts": "It lists a further release.",
    "../src/passwords/hash.ts": "It copies bytes in another way.",
    "ingest/plant.ts": "It has a further operator.",
  },
  exceptions: [
    ROW_OF_TABS,
    CHARTS_BESIDE_PINS,
    CARD_BELOW_A_PATH,
    FOLDED_YAML,
    FOLDED_YAML_OF_SENSORS,
    ...LATER_EXCEPTIONS,
    SLOW_START,
    withHistory("ingest/changes_test.ts", "../compat/release.ts"),
    withHistory("interop/postgresql/changes_test.ts", "../../compat/release.ts"),
    NAME_OF_A_PIN,
  ],
};
