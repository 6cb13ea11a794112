import type { NoteFinder } from "./note.ts";

export const goAuthResponseNotes: NoteFinder = function* ({ configuration: { auth } }) {
  if (auth?.http?.dialect !== "go-auth" || auth.http.response !== undefined) return;
  yield {
    loss: "The users of the login back end are refused if its yes has a body other than ok, or " +
      'JSON whose ok is true. The line below takes every 2xx status for a yes, even {"ok": false}, ' +
      "so write json or text there if your back end says no in its body",
    how: "add below broker.auth.http",
    line: "response: status",
  };
};
