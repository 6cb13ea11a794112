import { KINDS } from "./contents.ts";
import { findFleet, RELEASES_WITH_FLEET } from "./fleet.ts";

for (const { commit, folder } of RELEASES_WITH_FLEET) {
  for (const kind of KINDS) {
    Deno.test(`F6 a gateway and its centre go on from the notes of release ${commit} (${kind})`, () =>
      findFleet({ kind }, folder));
  }
}
