import type { AccessControl } from "../../auth/acl/access.ts";
import type { ClientRules } from "../../auth/acl/client_rules.ts";
import type { Log } from "../../platform/log/log.ts";
import { NO_ANSWER, Reason, type Refusal } from "../refusals/reason.ts";
import type { Routes } from "../routes.ts";
import { SessionAccess } from "../session/access.ts";
import type { ConnectRequest, PassedOver, SessionClaim } from "./claim.ts";
import type { AskedRights, TopicQuestion } from "../../auth/acl/asked_rights.ts";
import type { StoredWill } from "../../storage/contract.ts";

/**
 * Also used when the login fails for another reason, such as a forbidden client id. The client
 * cannot tell the causes apart; only the log shows the real one.
 */
export const BAD_CREDENTIALS = {
  code: Reason.BadUserNameOrPassword,
  reason: "the user name and password are not accepted",
} as const satisfies Refusal;

/**
 * Applies the ACL file to an authenticated CONNECT. The session expiry is set to 0 if the ACL
 * denies persistent sessions.
 */
export function permit(
  request: ConnectRequest,
  control: AccessControl,
  routes: Routes,
  log: Log,
): ConnectRequest | Refusal {
  // The configuration may have been reloaded since the handshake, or while the password was
  // checked.
  const lapse = request.login && control.lapse(request.login);
  if (lapse !== undefined) return { ...BAD_CREDENTIALS, cause: lapse.why };
  if (!control.limits(request.login)) return request;
  const { user, clientId, sentClientId, login } = request;
  if (!control.admits(user, sentClientId, login?.listener)) {
    return { ...BAD_CREDENTIALS, cause: "the user may not have this client id" };
  }
  const access = new SessionAccess(control, routes, user, clientId, login);
  logWithheld(access.rules, request, log);
  if (!access.rules.denies("persistent")) return { ...request, access };
  const cleanStart = request.cleanStart || request.level === 4;
  return { ...request, access, cleanStart, expiry: 0 };
}

function logWithheld({ withheld }: ClientRules, request: ConnectRequest, log: Log): void {
  for (const { role, rule } of withheld) {
    const { file, line } = rule.place;
    log.warn(
      "an ACL rule with %u or %c is ignored for this client, because its user name or client id contains +, # or /",
      {
        client: request.clientId,
        user: request.user,
        role,
        rule: `${file}:${line}`,
      },
    );
  }
}

const UNAVAILABLE: Refusal = { ...NO_ANSWER, code: Reason.ServerUnavailable };

/**
 * Runs `connect` while the answers that it needs are known: that about the Will, and those about
 * the session's unacknowledged deliveries. A delivery without an answer would be dropped when the
 * session is resumed, so the CONNECT is refused if the back end fails.
 */
export async function connectWithAnswers(
  asked: AskedRights,
  will: StoredWill | undefined,
  routes: Routes,
  connect: () => Promise<SessionClaim | PassedOver | Refusal>,
): Promise<SessionClaim | PassedOver | Refusal> {
  const releaseWill = await asked.hold(will === undefined ? [] : [willQuestion(will, routes)]);
  if (releaseWill === undefined) return UNAVAILABLE;
  const claim = await connect().finally(releaseWill);
  if (!("session" in claim) || !claim.sessionPresent) return claim;
  const topics = new Set<string>();
  for (const { state, delivery } of claim.session.outbox.window.entries()) {
    if (state !== "received" && state !== "released") topics.add(delivery.message.topic);
  }
  const release = await asked.hold(
    topics.values().map((topic) => ({
      access: "read",
      topic,
      channel: routes.holder(topic)?.name,
    })),
  );
  if (release === undefined) {
    claim.abandon();
    return UNAVAILABLE;
  }
  return {
    ...claim,
    complete(link, told) {
      claim.complete(link, told);
      release();
    },
    abandon() {
      claim.abandon();
      release();
    },
  };
}

export function willQuestion({ topic, payload }: StoredWill, routes: Routes): TopicQuestion {
  return { access: "write", topic, channel: routes.holder(topic)?.name, empty: !payload.length };
}
