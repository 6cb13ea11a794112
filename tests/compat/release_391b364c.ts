/** What differs between the tests of release 391b364c and today's executable. */
import { KILLED_MIGRATION } from "./first_two_releases.ts";
import { LATER_EXCEPTIONS, LATER_NOT_BLACK_BOX, withHistory } from "./later_releases.ts";
import type { Release } from "./release.ts";

export const RELEASE_391B364C: Release = {
  commit: "391b364c",
  notBlackBox: LATER_NOT_BLACK_BOX,
  exceptions: [
    // This release no longer has the test that `KILLED_MIGRATION` switches off.
    ...LATER_EXCEPTIONS.filter((exception) => exception !== KILLED_MIGRATION),
    withHistory("ingest/changes_test.ts", "../compat/release.ts"),
    withHistory("interop/postgresql/changes_test.ts", "../../compat/release.ts"),
    {
      file: "cli/start_folder_test.ts",
      reason: "a step that uses the release's own source",
      detail: "One test always runs from source, and the unpacked bin/saguin may be a built file.",
      replace: [["../../bin/saguin", import.meta.resolve("../../bin/saguin")]],
    },
  ],
};
