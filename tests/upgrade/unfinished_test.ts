import { KINDS } from "./contents.ts";
import { findUnfinished, RELEASES_WITH_UNFINISHED } from "./unfinished.ts";

for (const { commit, folder } of RELEASES_WITH_UNFINISHED) {
  for (const kind of KINDS) {
    Deno.test(`F6 the replay, waiting deletions and notes of release ${commit} go on (${kind})`, () =>
      findUnfinished({ kind }, folder));
  }
}
