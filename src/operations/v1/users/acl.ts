import type { Acl } from "../../../auth/acl/acl.ts";
import { bodyWithoutAcl, explain, explanationBody } from "../../../auth/acl/explain.ts";
import type { UserSource } from "../../../auth/users/source.ts";
import { type HttpResponse, jsonResponse, textResponse } from "../../../listeners/http/message.ts";

/** Answers with a user's permissions, and the line of the ACL file that grants each. */
export function acl(
  inForce: Acl | undefined,
  query: URLSearchParams,
  users?: UserSource,
): HttpResponse {
  const user = query.get("user");
  if (user === null) {
    return textResponse(400, "write ?user=<name>, and &client_id=<id> if needed\n");
  }
  const runTime = users?.isShadowed(user) ? undefined : users?.directory.get(user);
  if (inForce === undefined) return jsonResponse(200, bodyWithoutAcl(runTime));
  const clientId = query.get("client_id") ?? undefined;
  const there = inForce.at(query.get("listener") ?? undefined);
  return jsonResponse(200, explanationBody(explain(there, user, clientId, runTime)));
}
