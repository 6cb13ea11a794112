/** The action that moves the position of a session or a group, and the preview of what it would do. */
import type { AppendChannel } from "../../../broker/channels/append/channel.ts";
import type { GroupReader } from "../../../broker/channels/groups/reader.ts";
import {
  offsetAmongDeadLetters,
  offsetOfTarget,
  seekSession,
} from "../../../broker/control/seek.ts";
import { POSITIONS, seekTargetOf } from "../../../broker/control/seek_target.ts";
import type { Session } from "../../../broker/session/session.ts";
import { HttpError, type HttpResponse, jsonResponse } from "../../../listeners/http/message.ts";
import { withoutStep } from "../../../platform/time/clock.ts";
import { sessionReader, StorageFailure } from "../../../storage/contract.ts";
import {
  clientOfReader,
  groupOfReader,
  isBridgeReader,
} from "../../../storage/sessions/readers.ts";
import type { Offset } from "../../../storage/record.ts";
import type { OperationsCore } from "../../core.ts";
import { type CountedReader, countMove } from "./seek_counts.ts";
import { filtersOn, topicsOfGroup, topicsOfSession } from "../../records/reader_topics.ts";

interface ReaderSeek {
  readonly channel: string;
  /** `mqtt:<client id>` or `group:<name>/<filter>`. */
  readonly reader: string;
  readonly to: string;
}

const NO_READER =
  "no such session or group reads the channel; write mqtt:<client id> or group:<name>/<filter>";

/**
 * Resolves when the position is stored.
 * @throws HttpError or StorageFailure
 */
export async function seekReader(broker: OperationsCore, asked: ReaderSeek): Promise<void> {
  const channel = logNamed(broker, asked.channel);
  const clientId = clientOfReader(asked.reader);
  let hasMoved = false;
  const moved = () => void (hasMoved = true);
  let sessions: Session[];
  if (clientId === undefined) {
    const reader = groupNamed(broker, channel, asked.reader);
    await reader.seek(await offsetIn(broker, channel, asked.to), moved);
    sessions = reader.group.members.all.map(({ session }) => session);
  } else {
    // The turn keeps a CONNECT from replacing the session during the write.
    sessions = await broker.sessions.inTurn(clientId, async () => {
      const offset = await offsetIn(broker, channel, asked.to);
      const session = sessionNamed(broker, channel, clientId);
      await seekSession(session, channel, offset, broker.context.clock, moved);
      return [session];
    });
  }
  if (!hasMoved) throw new HttpError(404, NO_READER);
  try {
    // A seek only retries a failed write of in-flight rows, and an operator has to know of it.
    await Promise.all(sessions.map(({ openRows }) => openRows?.flush("answering")));
  } catch (error) {
    if (!(error instanceof StorageFailure)) throw error;
    throw new HttpError(503, `a restart can undo the move, so repeat it: ${error.message}`);
  }
}

/** @throws HttpError or StorageFailure */
export async function previewSeek(
  broker: OperationsCore,
  query: URLSearchParams,
): Promise<HttpResponse> {
  const { clock } = broker.context;
  const began = clock.monotonic();
  const channel = logNamed(broker, query.get("channel") ?? "");
  const name = query.get("reader") ?? "";
  const offset = await offsetIn(broker, channel, query.get("to") ?? "");
  const clientId = clientOfReader(name);
  const reader = clientId === undefined
    ? countedGroup(groupNamed(broker, channel, name))
    : await countedSession(broker, channel, sessionNamed(broker, channel, clientId));
  const { exact, ...counts } = await countMove(channel.store, reader, offset, clock);
  return jsonResponse(200, {
    position: reader.progress.position.offset,
    offset,
    ...counts,
    // The log of dead letters keeps some that an operator has deleted.
    exact: exact && !broker.routes.placement(channel.name)!.deadLetter,
    took_ms: Math.round(clock.monotonic() - began),
  });
}

function logNamed({ routes }: OperationsCore, name: string): AppendChannel {
  const channel = routes.channel(name);
  if (channel?.kind === "append") return channel;
  throw new HttpError(404, "there is no such append channel");
}

async function offsetIn(
  { context: { clock }, routes }: OperationsCore,
  { store, name }: AppendChannel,
  to: string,
): Promise<Offset> {
  const find = routes.placement(name)!.deadLetter ? offsetAmongDeadLetters : offsetOfTarget;
  const place = await withoutStep(clock, () => {
    const target = seekTargetOf(to, clock.wall());
    if (target === undefined) throw new HttpError(400, `to must be ${POSITIONS}`);
    return find(store, target, clock.wall(), clock);
  });
  if (typeof place === "number") return place;
  const where = place.word === "below-floor" ? "before the oldest record" : "beyond the end";
  throw new HttpError(409, `the position is ${where}; ${place.reason}`);
}

function groupNamed({ groups }: OperationsCore, channel: AppendChannel, reader: string) {
  if (isBridgeReader(reader)) throw new HttpError(400, "seek-bridge moves a bridge");
  for (const each of groups.readers()) {
    if (each.channel === channel && each.group.name === groupOfReader(reader)) return each;
  }
  throw new HttpError(404, NO_READER);
}

function sessionNamed(broker: OperationsCore, channel: AppendChannel, clientId: string): Session {
  const session = broker.sessions.get(clientId);
  const reads = session !== undefined && !session.ended &&
    (channel.consumer(session) !== undefined || session.durable &&
        (channel.store.hasPosition(sessionReader(clientId)) ||
          filtersOn(broker, channel, session).length > 0));
  if (reads) return session;
  throw new HttpError(404, NO_READER);
}

async function countedSession(
  broker: OperationsCore,
  channel: AppendChannel,
  session: Session,
): Promise<CountedReader> {
  // A session has no consumer until its client has connected since the start.
  const progress = channel.consumer(session)?.progress ?? {
    position: await channel.store.position(sessionReader(session.clientId)) ??
      { offset: channel.start },
    inFlight: [],
  };
  const topics = topicsOfSession(broker, channel, session);
  // The count does not know what single filters have had beyond the position.
  const sure = topics.sure && !channel.consumer(session)?.cursor.added?.passesOverAny;
  return { progress, ...topics, sure };
}

function countedGroup(reader: GroupReader): CountedReader {
  return { progress: reader.progress, ...topicsOfGroup(reader) };
}
