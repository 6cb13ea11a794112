/** What a tag relies on when it leaves a released test to today's. */
import assert from "node:assert/strict";
import { output } from "../../packaging/command.ts";
import { RELEASES as STORED } from "../upgrade/contents.ts";
import { hasHistory, hashOf } from "./release.ts";
import { RELEASES } from "./selection.ts";
import { TODAY, todaysRewrittenHelpers } from "./today.ts";

const WITH_HISTORY = { ignore: !hasHistory() };

Deno.test(
  "today's tests have the stored files of every release, unchanged",
  WITH_HISTORY,
  async () => {
    const commits = RELEASES.map(({ commit }) => commit);
    assert.deepEqual(STORED.map(({ commit }) => commit), commits);
    for (const commit of commits) {
      const changed = ["diff", "--name-only", "--diff-filter=a", commit, "--", "fixtures/stored"];
      assert.equal(await output("git", changed, { cwd: TODAY }), "", commit);
    }
  },
);

Deno.test(
  "a helper that has changed since it was listed is no longer excused",
  WITH_HISTORY,
  () => {
    const hash = hashOf("tests/support/wait.ts").slice(0, 8);
    const listed = [["support/wait.ts", hash, "read"], ["support/wire.ts", hash, "changed"]];
    assert.deepEqual(todaysRewrittenHelpers(listed), { "support/wait.ts": "read" });
  },
);
