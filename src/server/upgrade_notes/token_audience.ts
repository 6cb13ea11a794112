import type { NoteFinder } from "./note.ts";

/** No token is stored, so the check cannot see whether a site's tokens name an audience. */
export const tokenAudienceNotes: NoteFinder = function* ({ configuration: { auth } }) {
  if (auth?.jwt === undefined || auth.jwt.audience !== undefined) return;
  yield {
    loss: "Clients whose tokens have the claim aud can no longer log in. The line below also " +
      "admits tokens that were issued for other services, so better write your tokens' aud for the *",
    how: "add below broker.auth.jwt",
    line: 'audience: "*"',
  };
};
