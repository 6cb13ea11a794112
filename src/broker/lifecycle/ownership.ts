/** Whose a session is, and whether its client could still connect as it did. */
import type { AccessControl } from "../../auth/acl/access.ts";
import { type Lapse, USER_REMOVED } from "../../auth/login.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import type { Session } from "../session/session.ts";

export const ANOTHER_USERS: Refusal = {
  code: Reason.ClientIdentifierNotValid,
  reason: "the client id belongs to a session of another user",
  cause:
    "the client id belongs to a session of another user; see shared_client_ids of the ACL file",
};

const ID_NARROWED: Lapse = {
  why: "the user may no longer have this client id",
  userRemains: false,
};

/** Why the last login to the session counts no more; undefined while it does. */
export function sessionLapse(session: Session, control: AccessControl): Lapse | undefined {
  const { login } = session.lifetime;
  if (login === undefined) return undefined;
  if (session.access?.removed) return USER_REMOVED;
  const sentId = login.assignedId ? "" : session.clientId;
  return control.admits(login.user, sentId, login.listener) ? control.lapse(login) : ID_NARROWED;
}

/**
 * What `user` may do with the session that has the client id. One whose user is gone frees the id, but
 * what it was owed goes to nobody else.
 */
export function rightTo(
  held: Session | undefined,
  user: string,
  control: AccessControl,
): "resume" | "replace" | "none" {
  if (held === undefined || held.user === "" || held.user === user) return "resume";
  if (control.acl?.shares(held.clientId)) return "resume";
  if (!held.durable && held.link === undefined) return "replace";
  return sessionLapse(held, control)?.userRemains === false ? "replace" : "none";
}
