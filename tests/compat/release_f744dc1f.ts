/** What differs between the tests of release f744dc1f and today's executable. */
import type { Exception } from "./exception.ts";
import { PASSED_READER } from "./first_two_releases.ts";
import { PAGE_BUTTONS, PAGE_SUGGESTION } from "./page_wording.ts";
import type { Release } from "./release.ts";
import {
  CONVERTED_QOS,
  LATER_EXCEPTIONS,
  LATER_NOT_BLACK_BOX,
  SLOW_START,
} from "./later_releases.ts";

const CHANGES_OF_LOGINS: readonly Exception[] = [
  {
    file: "auth/jwt/key_set_test.ts",
    reason: "a corrected wrong result",
    detail:
      "A token whose key may not be fetched yet is told to try later, and is still not admitted.",
    replace: [[
      "assert.equal(await site.connack(stranger.token()), 0x86)",
      "assert.ok([0x86, 0x88].includes(await site.connack(stranger.token())))",
    ]],
  },
  {
    file: "auth/http/logins_test.ts",
    reason: "input that is newly accepted",
    detail:
      "The tests' own check that the broker is ready has no user name, and is now asked about.",
    replace: [
      ['"/../a?b&key=#%0d"];', '"/../a?b&key=#%0d"]; backEnd.questions.length = 0;'],
      [
        "backEnd.questions.map(({ url }) => url.pathname)",
        'backEnd.about({ username: "ann" }).map(({ url }) => url.pathname)',
      ],
    ],
  },
];

const CHANGES_OF_THE_TESTS: readonly Exception[] = [
  {
    file: "interop/manual_test.ts",
    reason: "a test that depends on the machine",
    detail: "The commands begin once the session of the check for readiness has ended.",
    replace: [[
      "  layOutClone(broker);",
      `  layOutClone(broker);
  const sessions = \`http://127.0.0.1:\${pagePort}/v1/operations/sessions/list\`;
  const { until } = await import("../support/wait.ts");
  await until("no session", async () => (await (await fetch(sessions)).json()).total === 0);`,
    ]],
  },
];

export const RELEASE_F744DC1F: Release = {
  commit: "f744dc1f",
  notBlackBox: LATER_NOT_BLACK_BOX,
  rewrittenHelpers: {
    "ingest/plant.ts": "It has other names.",
    "support/broker_process.ts": "It has other names and a further option.",
    "support/guarded.ts": "It has other names and a further parameter.",
    "support/certificates.ts": "It has further options.",
    "amqp/support/amqp_bytes.ts": "It can send a user id.",
  },
  exceptions: [
    PASSED_READER,
    PAGE_BUTTONS,
    PAGE_SUGGESTION,
    ...CHANGES_OF_LOGINS,
    ...CHANGES_OF_THE_TESTS,
    ...LATER_EXCEPTIONS,
    SLOW_START,
    CONVERTED_QOS,
  ],
};
