import type { SessionRecord, SessionRoom } from "../../storage/contract.ts";
import { willCharge } from "../../storage/sessions/session_charge.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { Session } from "../session/session.ts";
import type { LifecycleDependencies } from "./dependencies.ts";

/**
 * A session that returns for its stored messages helps to empty full storage, and nobody else can free
 * their room. So it may use the reserve of `max_bytes`, unless its Will takes more than they do.
 */
export function roomToResume(
  session: Session,
  will: SessionRecord["will"],
  shares: LifecycleDependencies["shares"],
): SessionRoom | undefined {
  let waiting = logReaders.of(session)?.bytes ?? 0;
  for (const { source, bytes } of session.outbox.window.entries()) {
    if (source === session.rows?.log) waiting += bytes;
  }
  for (const filter of session.subscriptions.keys()) {
    waiting += shares.get(filter)?.backlog.bytes ?? 0;
  }
  return waiting > (will === undefined ? 0 : willCharge(will)) ? "reserve" : undefined;
}
