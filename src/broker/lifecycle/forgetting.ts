/** Sessions and positions that an operator gives up. */
import { sessionReader, StorageFailure } from "../../storage/contract.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { AppendChannel } from "../channels/append.ts";
import { Reason } from "../refusals/reason.ts";
import type { Sessions } from "./sessions.ts";

/** Ends a session as its expiry would, with its connection. False: there is none. @throws StorageFailure */
export function forgetSession(sessions: Sessions, clientId: string): Promise<boolean> {
  return sessions.inTurn(clientId, async () => {
    const session = sessions.get(clientId);
    if (session === undefined) return false;
    const { link } = session;
    if (link !== undefined) {
      sessions.disconnects.detach(session);
      link.end({ code: Reason.AdministrativeAction, reason: "an operator ended the session" });
    }
    if (await sessions.teardown.end(session)) return true;
    throw new StorageFailure("failed", "the session has ended, but its removal is not stored yet");
  });
}

/**
 * Drops a client's position in one channel. Its session stays, and begins there as a new reader.
 * False: there is none. @throws StorageFailure
 */
export function forgetPosition(
  sessions: Sessions,
  channel: AppendChannel,
  clientId: string,
): Promise<boolean | "connected"> {
  return sessions.inTurn(clientId, async () => {
    const session = sessions.get(clientId);
    const consumer = session && channel.consumer(session);
    if (session?.link !== undefined) return consumer !== undefined && "connected";
    if (consumer !== undefined) {
      // The seek disowns what was on the wire.
      consumer.seek(channel.start);
      channel.leave(consumer.session);
      consumer.session.lifetime.joined = false;
      // A write of the position that is under way must not come after its removal.
      await consumer.flush("departed");
      await logReaders.of(consumer.session)?.window.flush("departed");
    }
    const dropped = await channel.store.dropPosition(sessionReader(clientId), "departed");
    return dropped || consumer !== undefined;
  });
}
