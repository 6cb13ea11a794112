/** Accepts the CONNECT of a client whose topics a back end decides. */
import type { AskedRights, TopicQuestion } from "../../auth/acl/asked_rights.ts";
import type { StoredWill } from "../../storage/contract.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import { NO_ANSWER } from "../refusals/no_answer.ts";
import type { Routes } from "../routes.ts";
import type { PassedOver, SessionClaim } from "./claim.ts";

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
    complete(link) {
      claim.complete(link);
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
