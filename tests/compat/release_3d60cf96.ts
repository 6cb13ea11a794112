/** What differs between the tests of release 3d60cf96 and today's executable. */
import {
  CONVERTED_QOS,
  LATER_EXCEPTIONS,
  LATER_NOT_BLACK_BOX,
  SLOW_START,
} from "./later_releases.ts";
import { ROW_OF_TABS } from "./page_tabs.ts";
import { FOLDED_YAML } from "./page_wording.ts";
import type { Release } from "./release.ts";

export const RELEASE_3D60CF96: Release = {
  commit: "3d60cf96",
  notBlackBox: LATER_NOT_BLACK_BOX,
  rewrittenHelpers: {
    "bridge/receiver.ts": "It can be given its port.",
    "support/certificates.ts": "It has further options.",
    "bridge/sites.ts": "It has further options.",
    "amqp/support/site.ts": "It takes further keys for AMQP.",
    "ingest/plant.ts": "It can start another command.",
  },
  exceptions: [
    ROW_OF_TABS,
    FOLDED_YAML,
    ...LATER_EXCEPTIONS,
    SLOW_START,
    CONVERTED_QOS,
    {
      file: "bridge/owed_test.ts",
      reason: "a lasting condition that is logged less often",
      detail: "The test waits for the line of a second sweep, which the level debug still writes.",
      replace: [[
        'channels: "log: {type: append, retention_bytes: 4KiB}",',
        'channels: "log: {type: append, retention_bytes: 4KiB}", logLevel: "debug",',
      ]],
    },
    {
      file: "interop/tls/key_proof_test.ts",
      reason: "a test that depends on the machine",
      detail: "OpenSSL 3.0.19, the peer, cannot read a long length that no content follows.",
      replace: [["0603551d130403308100", "0603551d130406308103010100"]],
    },
  ],
};
