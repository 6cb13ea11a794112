import { utf8Text } from "../../platform/text/decoding.ts";
import { firstSince, type SearchableLog } from "../channels/future_records.ts";
import {
  adjustForClockStep,
  type Clock,
  type Nanoseconds,
  toMilliseconds,
  withoutStep,
} from "../../platform/time/clock.ts";
import { errorText } from "../../platform/log/log.ts";
import { type Position, sessionReader, StorageFailure } from "../../storage/contract.ts";
import type { Headers, Offset } from "../../storage/record.ts";
import type { AppendChannel } from "../channels/append/channel.ts";
import type { Refusal } from "../refusals/reason.ts";
import type { Session } from "../session/session.ts";
import {
  type ControlDependencies,
  type ControlRequest,
  correlationData,
  notAllowed,
  refusal,
  reply,
  utf8,
} from "./request.ts";
import { parseSeekTarget, type SeekTarget } from "./seek_target.ts";
import type { GroupReader } from "../channels/groups/reader.ts";
import { firstDeathSince } from "../channels/queue/dead_letter_search.ts";

/** The field `word` is sent to the client as the payload of the reply. */
interface SeekRefusal {
  readonly word:
    | "below-floor"
    | "beyond-end"
    | "no-session"
    | "no-group"
    | "has-members"
    | "malformed"
    | "storage";
  readonly reason: string;
  readonly labels?: Headers;
}

/**
 * Carries out a seek in the channel `name`. The position belongs to the client's session or to a
 * consumer group. The result, or the error, is sent as a reply message.
 *
 * An MQTT 5 client also gets the error as a reason code in the acknowledgement. MQTT 3.1.1 has no
 * such code, and the client is not disconnected for the error.
 */
export async function seek(
  deps: ControlDependencies,
  request: ControlRequest,
  name: string,
): Promise<Refusal | undefined> {
  const channel = deps.routes.channel(name);
  if (channel?.kind !== "append") throw new Error(`${name} is routed as a log and is none`);
  const { session, link, publish } = request;
  if (!deps.verbs(session, channel).includes("seek")) return notAllowed("seek", name);
  const { responseTopic } = publish.properties;
  const topic = responseTopic === undefined || responseTopic === ""
    ? `$saguin/consumer/${name}/seek/reply`
    : responseTopic;
  const correlation = correlationData(request);
  const say = (word: string, labels?: Headers) => {
    reply(request, {
      topic,
      payload: utf8(word),
      correlationData: correlation,
      labels: link.level === 5 ? labels : undefined,
    });
  };
  const refused = await move(deps, request, channel, say);
  if (refused === undefined) return undefined;
  say(refused.word, refused.labels);
  return link.level === 4 ? undefined : refusal(refused.reason);
}

/**
 * `say` sends the new offset to the client. It is called after the position is stored, and before
 * delivery continues.
 */
async function move(
  deps: ControlDependencies,
  request: ControlRequest,
  channel: AppendChannel,
  say: (word: string) => void,
): Promise<SeekRefusal | undefined> {
  const { session, link, publish } = request;
  const { context } = deps;
  const { clock } = context;
  const payload = publish.payload.slice();
  const groups = soughtGroups(deps, request, channel);
  if (groups?.length === 0) {
    return {
      word: "no-group",
      reason: "no group of that name that this client may join reads the channel",
    };
  }
  const forgets = groups !== undefined && utf8Text(payload) === "forget";
  if (!forgets && parseSeekTarget(payload, clock.wall()) === undefined) {
    return {
      word: "malformed",
      reason: "the payload is neither an offset, -1, a duration such as 12h, nor an RFC 3339 time",
    };
  }
  if (groups === undefined && !session.durable) {
    return {
      word: "no-session",
      reason: "only a session with a Session Expiry Interval above 0 has a position to move",
    };
  }
  try {
    if (forgets) return await forget(deps, groups, say);
    // If the system clock is being stepped, a duration counts back from the corrected time.
    const place = await withoutStep(clock, () => {
      const now = clock.wall();
      return offsetOfTarget(channel.store, parseSeekTarget(payload, now)!, now, clock);
    });
    if (typeof place !== "number") return place;
    // Check again after every wait, because another connection may have taken over the client id.
    if (session.link !== link || session.ended) {
      return { word: "no-session", reason: "another connection has taken the client id over" };
    }
    const moved = () => say(String(place));
    if (groups === undefined) await seekSession(session, channel, place, clock, moved);
    for (const group of groups ?? []) {
      await group.seek(place, group === groups?.at(-1) ? moved : () => {});
    }
    return undefined;
  } catch (error) {
    if (!(error instanceof StorageFailure)) throw error;
    context.log.error("cannot store the position that a client asked for", {
      channel: channel.name,
      client: session.clientId,
      error: errorText(error),
    });
    return { word: "storage", reason: "the position could not be stored" };
  }
}

/** A position outside the stored records is refused instead of being adjusted. */
export async function offsetOfTarget(
  store: SearchableLog,
  target: SeekTarget,
  now: Nanoseconds,
  clock: Clock,
): Promise<Offset | SeekRefusal> {
  switch (target.kind) {
    case "floor":
      return store.floor();
    case "end":
      return store.next();
    case "offset":
      if (target.offset < store.floor()) return belowFloor(store);
      return target.offset > store.next() ? pastEnd(store) : target.offset;
    case "time":
      return await atOrAfter(store, target.time, now, clock);
  }
}

/**
 * Returns the offset of the first record that the broker received at or after `time`. Returns a
 * refusal if retention may already have deleted some records from that period.
 */
async function atOrAfter(
  store: SearchableLog,
  time: Nanoseconds,
  now: Nanoseconds,
  clock: Clock,
): Promise<Offset | SeekRefusal> {
  const { offset, found } = await firstSince(store, clock, time);
  const floor = store.floor();
  if (floor === 1) return found ? offset : store.next();
  if (floor === store.next()) return time < now ? await unlessDeleted(store, time, floor) : floor;
  if (!found) return store.next();
  if (offset > floor) return offset;
  const oldest = await store.readFrom(floor, 1, 1);
  if (oldest.belowFloor || oldest.records.length === 0) {
    return await unlessDeleted(store, time, offset);
  }
  const oldestMs = toMilliseconds(adjustForClockStep(oldest.records[0].message.timestamp));
  return toMilliseconds(time) < oldestMs ? await unlessDeleted(store, time, offset) : offset;
}

/**
 * Like `offsetOfTarget`, for an operator, who means the time at which a dead letter died, and does not
 * miss the letters that were retried or purged.
 */
export async function offsetAmongDeadLetters(
  store: SearchableLog,
  target: SeekTarget,
  now: Nanoseconds,
  clock: Clock,
): Promise<Offset | SeekRefusal> {
  if (target.kind === "offset" && await areHandledFrom(store, target.offset)) return store.floor();
  if (target.kind !== "time") return await offsetOfTarget(store, target, now, clock);
  const { start, isWithinLog } = await firstDeathSince(store, clock, target.time);
  if (isWithinLog || store.floor() === 1 || target.time >= now) return start;
  const deleted = await store.deletedTimes();
  const ms = toMilliseconds(target.time);
  if (deleted && ms <= (deleted.beforeHandled ?? deleted).latest) return belowFloor(store);
  if (deleted && ms > deleted.unknown) return start >= store.floor() ? start : belowFloor(store);
  // The deleted times are unknown, so the jobs' times decide, unless they would pass a later death.
  const byJob = await atOrAfter(store, target.time, now, clock);
  return typeof byJob === "number" && byJob <= start ? start : belowFloor(store);
}

/** Returns true if `offset` is below the floor only because dead letters were retried or purged. */
export async function areHandledFrom(store: SearchableLog, offset: Offset): Promise<boolean> {
  if (offset >= store.floor()) return false;
  return offset >= ((await store.deletedTimes())?.beforeHandled?.floor ?? Infinity);
}

/** Returns `offset` only if all deleted records are known to be earlier than `time`. */
async function unlessDeleted(
  store: SearchableLog,
  time: Nanoseconds,
  offset: Offset,
): Promise<Offset | SeekRefusal> {
  const deleted = await store.deletedTimes();
  const isLater = deleted && toMilliseconds(time) > Math.max(deleted.latest, deleted.unknown);
  return isLater && offset >= store.floor() ? offset : belowFloor(store);
}

function belowFloor(store: SearchableLog): SeekRefusal {
  const floor = store.floor();
  return {
    word: "below-floor",
    reason: `the channel's records begin at offset ${floor}`,
    labels: [["saguin-floor", String(floor)]],
  };
}

function pastEnd(store: SearchableLog): SeekRefusal {
  const next = store.next();
  return {
    word: "beyond-end",
    reason: `the next record of the channel takes offset ${next}`,
    labels: [["saguin-next", String(next)]],
  };
}

/**
 * Stores a session's new position, and calls `moved` before any record is delivered from it.
 * @throws StorageFailure
 */
export async function seekSession(
  session: Session,
  channel: AppendChannel,
  offset: Offset,
  clock: Clock,
  moved: (offset: Offset) => void,
): Promise<void> {
  const reading = channel.consumer(session);
  if (reading !== undefined) return await reading.seekStored(offset, () => moved(offset));
  await replacePosition(channel, {
    reader: sessionReader(session.clientId),
    offset,
    expiry: session.lifetime.expiry,
    lastSeen: clock.wall(),
  });
  // The session may have started reading during the write. In that case, move its consumer too.
  const begun = channel.consumer(session);
  if (begun !== undefined) await begun.seekStored(offset, () => moved(offset));
  else {
    // Keep the position in a paused consumer, so that a CONNECT can check it against retention
    // without a read.
    channel.join(session, { offset }).pause(true);
    moved(offset);
  }
}

/** @throws StorageFailure, which leaves the earlier position in place */
async function replacePosition(
  { store, provider: { flushes } }: AppendChannel,
  position: Position,
): Promise<void> {
  const before = flushes && await store.position(position.reader);
  await store.savePosition(position, "answering");
  try {
    await flushes?.all();
  } catch (error) {
    if (before === undefined) await store.dropPosition(position.reader, "answering");
    else await store.savePosition(before, "answering");
    throw error;
  }
}

async function forget(
  deps: ControlDependencies,
  groups: readonly GroupReader[],
  say: (word: string) => void,
): Promise<SeekRefusal | undefined> {
  for (const reader of groups) {
    if (await deps.groups.forget(reader)) continue;
    return { word: "has-members", reason: "a session still subscribes to the group" };
  }
  await groups[0].channel.provider.flushes?.all();
  say("forgotten");
  return undefined;
}

/**
 * The User Property with which a seek request selects a consumer group. Its value is the group's
 * ShareName, or the whole `$share/<ShareName>/<filter>`.
 */
const GROUP_PROPERTY = "saguin-group";

/**
 * Finds the consumer groups that a seek request applies to.
 * - If the request names a group, returns the groups of that name that the client may join.
 * - Otherwise, if all the client's subscriptions to the channel are shared, returns their groups.
 * - Otherwise returns undefined: the request applies to the client's own session.
 */
function soughtGroups(
  { groups, routes }: ControlDependencies,
  { session, publish }: ControlRequest,
  channel: AppendChannel,
): GroupReader[] | undefined {
  const readers = [...groups.readers()].filter((reader) => reader.channel === channel);
  const asked = publish.properties.userProperties?.find(([name]) => name === GROUP_PROPERTY)?.[1];
  if (asked !== undefined) {
    const rules = session.access?.rules;
    return readers.filter(({ group: { name, filter } }) =>
      (name === asked || name === `$share/${asked}/${filter}`) &&
      (rules === undefined || (!rules.denies("share") && rules.maySubscribe(filter)))
    );
  }
  const own = readers.filter(({ group }) => group.member(session) !== undefined);
  if (own.length === 0) return undefined;
  const readsAlone = session.subscriptions.keys().some((filter) =>
    !filter.startsWith("$share/") && routes.touched(filter).includes(channel)
  );
  return readsAlone ? undefined : own;
}
