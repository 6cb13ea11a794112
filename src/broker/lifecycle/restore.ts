import { ageOf, isUndated, NANOSECONDS_PER_MS, toMilliseconds } from "../../platform/time/clock.ts";
import { loadingCollector } from "../../platform/memory/loading.ts";
import { defaultMemoryLimit } from "../../platform/memory/process_memory.ts";
import type { GroupImage, InFlight, SessionImage, SessionStore } from "../../storage/contract.ts";
import { type Message, type Offset, recordSize, type StoredRecord } from "../../storage/record.ts";
import { isPayloadPart } from "../../storage/logs/shared_payload.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import type { RestoredHandover } from "../channels/groups/handovers.ts";
import { olderMessagesOf } from "../channels/older/older_messages.ts";
import type { Context } from "../context.ts";
import type { AbsenceWait } from "../deletions/absence_wait.ts";
import { channelLabels } from "../session/delivery.ts";
import { LogReader, logReaders } from "../broadcast/log_reader.ts";
import { type AssigningGroup, LOG_ENTRY_BYTES } from "../session/log_rows.ts";
import type { CutWill } from "./cut_wills.ts";
import type { LifecycleDependencies } from "./dependencies.ts";
import type { Session } from "../session/session.ts";
import type { Sessions } from "./sessions.ts";
import type { ShareGroup } from "../share/group.ts";
import { releasedEntry, restoredEntry } from "../session/window.ts";
import { rangesEnd } from "../../storage/sessions/acknowledged_ranges.ts";
import { restoreChannelRows, type SessionRow } from "./restore_channel_rows.ts";
import { SessionAccess } from "../session/access.ts";
import { shrinkOffline } from "./registry.ts";
import { NO_SESSION } from "../session/session_record.ts";

/**
 * The bounds of the default wait, after a restart, for a client to reconnect before its Will is
 * published.
 */
const MIN_WILL_GRACE_MS = 5_000;
const MAX_WILL_GRACE_MS = 60_000;

const SESSIONS_A_READ = 500;
/** The number is large, because with PostgreSQL each read costs a network round trip. */
const READ_RECORDS = 2_048;
const READ_BYTES = 2 * 1024 * 1024;

interface RestoredGroup {
  readonly group: ShareGroup;
  readonly image: GroupImage;
  readonly leftAt: bigint;
}

/**
 * Restores sessions, shared subscriptions and their undelivered messages from storage. It runs once
 * at startup, before any listener opens.
 */
export class Restoration {
  /** Messages of the broadcast log below a session's offset are not queued for it again. */
  readonly #sessions = new Map<Session, Offset>();
  /** The deliveries that were in flight, by log offset, until their message is found. */
  readonly #inFlight = new Map<Offset, { session: Session; row: InFlight }[]>();
  readonly #groups = new SubscriptionTree<RestoredGroup>();
  readonly #returned = new Map<Offset, ShareGroup[]>();
  /** For each queue above its limit, whether it passed that after its reader had left. */
  readonly #isLoan = new Map<Session | ShareGroup, boolean>();
  readonly #channelRows: SessionRow[] = [];
  /** The sessions with a Will whose connection was lost because the broker stopped. */
  readonly #cut: CutWill[] = [];
  /** The time that undated sessions get, so that they have left before this start places them. */
  #loadedAt = 0n;
  readonly #limitGarbage: () => void;
  /**
   * The deliveries that consumer groups had sent to their members and that were still
   * unacknowledged when the broker stopped.
   */
  handovers: readonly RestoredHandover[] = [];

  constructor(
    private readonly context: Context,
    private readonly store: SessionStore,
    private readonly sessions: Sessions,
    private readonly deps: LifecycleDependencies,
  ) {
    this.#limitGarbage = loadingCollector(context.limits.memory ?? defaultMemoryLimit());
  }

  async load(): Promise<void> {
    const before = this.#loadedAt = this.context.clock.wall();
    let page = await this.store.load({ most: SESSIONS_A_READ });
    const { groups } = page;
    this.deps.shares.restore(groups);
    for (;;) {
      for (const image of page.sessions) {
        // A session that was connected when the broker was killed counts as offline since this load.
        this.#restoreSession(image, image.record.awaySince >= before);
      }
      this.#limitGarbage();
      if (page.last === undefined) break;
      page = await this.store.load({ most: SESSIONS_A_READ, after: page.last });
    }
    for (const image of groups) {
      const group = this.deps.shares.get(image.name);
      if (group === undefined) continue;
      const times = group.members.all.map(({ session }) => session.lifetime.awaySince);
      const leftAt = times.reduce((a, b) => a > b ? a : b, 0n);
      this.#groups.add(group.filter, group.name, { group, image, leftAt });
      for (const offset of new Set(image.returned)) {
        this.#returned.getOrInsert(offset, []).push(group);
      }
    }
    await this.#readLog();
    this.handovers = await restoreChannelRows(this.#channelRows, this.deps.routes, this.context);
    const isLoan = (owner: Session | ShareGroup) => this.#isLoan.get(owner) === true;
    for (const each of this.#sessions.keys()) logReaders.of(each)!.restored(isLoan(each));
    for (const { name } of groups) {
      const group = this.deps.shares.get(name);
      group?.backlog.restored(isLoan(group));
    }
  }

  #noteExcess(owner: Session | ShareGroup, leftAt: bigint, { timestamp }: Message): void {
    this.#isLoan.getOrInsert(owner, leftAt < timestamp && leftAt < this.#loadedAt);
  }

  /**
   * Sessions in an older storage format have no user field, so the user is taken from their Will.
   * Without a Will, the user stays unknown.
   */
  #identify(session: Session, record: SessionImage["record"]): void {
    const login = record.login ??
      (record.will && { user: record.will.user, listener: "", keepAlive: 0 });
    if (login === undefined) return;
    const { access, routes } = this.deps;
    const { user, listener } = session.lifetime.login = login;
    session.lifetime.bridge = login.bridge === true;
    session.identify(
      user,
      // The rules depend on the listener. If no listener was stored, the next CONNECT sets the
      // permissions.
      listener === "" || !access.limits(login)
        ? undefined
        : new SessionAccess(access, routes, user, record.clientId, login),
    );
  }

  /**
   * `cut` is true if a broker crash cut the client's connection. In that case, some messages may
   * have been sent to the client without being recorded as in flight.
   */
  #restoreSession(image: SessionImage, cut: boolean): void {
    const { record } = image;
    const session = this.sessions.registry.make(record.clientId, "");
    this.#identify(session, record);
    // The limit may have been lowered since the session was stored.
    session.lifetime.expiry = this.sessions.grantedExpiry(record.expiry);
    const isLowered = session.lifetime.expiry < record.expiry;
    const isAtLimit = record.expiry === this.sessions.grantedExpiry(Infinity);
    session.lifetime.isCapped = isLowered || (record.login?.isCapped ?? (isAtLimit || undefined));
    session.lifetime.awaySince = record.awaySince;
    session.lifetime.epoch = record.login?.packetIds?.epoch ?? 0;
    session.lifetime.refusedReleases = record.login?.packetIds?.refusedReleases ?? 0;
    this.deps.wills.arm(session, record.will, record.willDue);
    this.deps.wills.replaced.add(session);
    session.outbox.window.receiveMaximum = record.window;
    session.lifetime.joined = false;
    session.lifetime.stored = true;
    const { broadcastLog } = this.deps;
    logReaders.set(
      session,
      new LogReader(session, broadcastLog, image.cursor, cut ? broadcastLog.store.next() : 0),
    );
    this.sessions.registry.add(session);
    for (const subscription of record.subscriptions) {
      this.deps.joins.record(session, subscription);
    }
    shrinkOffline(session);
    for (const row of image.inFlight) {
      if (row.channel === undefined) {
        this.#inFlight.getOrInsert(row.offset, []).push({ session, row });
      } else this.#channelRows.push({ ...row, channel: row.channel, session });
    }
    this.#sessions.set(session, rangesEnd(image.cursor, image.acknowledgedRanges));
  }

  // ------------------------------------------------------------------------------------------- log

  /**
   * Rebuilds the message queues of all sessions and shared subscriptions at startup, from the log
   * of stored messages. A subscriber gets a message if both conditions hold:
   * - The message comes after the subscriber's stored position in the log.
   * - It matched one of the subscriber's subscriptions when it was published.
   *
   * Messages that were in flight keep their packet identifiers.
   */
  async #readLog(): Promise<void> {
    const { broadcastLog } = this.deps;
    const { store } = broadcastLog;
    const read = (from: Offset) =>
      from < store.next() ? store.readFrom(from, READ_RECORDS, READ_BYTES) : undefined;
    for (let reading = read(store.floor()); reading !== undefined;) {
      const window = await reading;
      if (window.belowFloor) {
        reading = read(window.floor);
        continue;
      }
      if (window.records.length === 0) break;
      // The database reads the next page while this page is restored. A failure of that read is
      // thrown when the loop waits for it.
      reading = read(window.records.at(-1)!.offset + 1);
      reading?.catch(() => {});
      for (const stored of window.records) {
        const record = isPayloadPart(stored.message)
          ? await broadcastLog.payloads.restore(stored)
          : stored;
        if (record !== undefined) broadcastLog.restore(record, () => this.#owers(record));
      }
      this.#limitGarbage();
    }
    broadcastLog.payloads.restored();
    // This stores the session's cursor too, which is right only after the whole log is read.
    for (const rows of this.#inFlight.values()) {
      for (const { session, row } of rows) this.#endWithoutMessage(session, row);
    }
    // A finished message can leave the log before it leaves its group's list.
    for (const [offset, groups] of this.#returned) {
      for (const { position } of groups) position.listingStored(offset);
    }
  }

  /** At QoS 2, a PUBREL is still sent so that the client frees the packet identifier. */
  #endWithoutMessage(session: Session, row: InFlight): void {
    const rows = session.rows!;
    if (row.qos === 1) return rows.drop(row.packetId, row.offset);
    const entry = releasedEntry(row, rows.log);
    session.outbox.window.add(entry);
    rows.log.restore(entry, this.#groupOf(row));
  }

  #groupOf({ group }: InFlight): AssigningGroup | undefined {
    return group === "" ? undefined : this.deps.shares.heir(group);
  }

  /**
   * Queues a stored message for its subscribers, and returns how many deliveries it still needs.
   */
  #owers(record: StoredRecord): number {
    const { offset, message } = record;
    const { onlyFor } = message;
    const entry = { offset, bytes: recordSize(message) };
    const sentToSessions = new Set<Session>();
    const sentByGroups = new Set<string>();
    let owers = 0;
    for (const { session, row } of this.#inFlight.get(offset) ?? []) {
      if (onlyFor !== "" && onlyFor !== session.clientId) continue;
      this.#restoreInFlight(session, record, row);
      if (row.group === "") sentToSessions.add(session);
      else sentByGroups.add(row.group);
      owers++;
    }
    this.#inFlight.delete(offset);
    const concerned = onlyFor === ""
      ? this.deps.broadcast.subscribers(message.topic)
      : [this.sessions.registry.get(onlyFor)];
    const channel = this.deps.routes.holder(message.topic);
    for (const session of concerned) {
      if (session === undefined) continue;
      const isSent = sentToSessions.has(session);
      if (!isSent && (offset < this.#sessions.get(session)! || !owed(session, record))) continue;
      if (channel !== undefined && channel.kind !== "queue") {
        olderMessagesOf(channel, this.context).restored(session, record);
      }
      if (isSent) continue;
      const reader = logReaders.of(session)!;
      if (onlyFor === "") reader.restore(entry);
      else reader.oweCopy(entry);
      if (reader.excess > 0) this.#noteExcess(session, session.lifetime.awaySince, message);
      owers++;
    }
    return owers + this.#queueForGroups(record, entry.bytes, sentByGroups);
  }

  #restoreInFlight(session: Session, record: StoredRecord, row: InFlight): void {
    const { message } = record;
    const { log } = session.rows!;
    const delivery = {
      message,
      qos: row.qos,
      retain: false,
      identifiers: [],
      // A channel record that was copied into the broadcast log keeps its message id.
      labels: message.groupCopy ? channelLabels({ offset: 0, message }, undefined, undefined) : [],
      expiry: undefined,
    };
    const entry = restoredEntry(row, log, delivery, recordSize(message) + LOG_ENTRY_BYTES);
    session.outbox.window.add(entry);
    // A retained message was sent before messages with lower offsets, so resend it before them too.
    if (message.onlyFor !== "") entry.order -= Number.MAX_SAFE_INTEGER;
    log.restore(entry, this.#groupOf(row));
  }

  /** Returns how many groups still need the message. `sent` names those that have it in flight. */
  #queueForGroups({ offset, message }: StoredRecord, bytes: number, sent: Set<string>): number {
    if (this.#groups.isEmpty) return 0;
    const since = this.context.clock.monotonic() - this.#ageMs(message.timestamp);
    const listed = this.#returned.get(offset);
    this.#returned.delete(offset);
    for (const group of listed ?? []) {
      if (sent.has(group.name)) group.backlog.position.listed(offset);
    }
    const returned = new Set(listed?.filter(({ name }) => !sent.has(name)));
    for (const group of returned) group.backlog.restore({ offset, bytes }, since, true);
    let queued = returned.size;
    if (message.qos === 0 || message.onlyFor !== "") return queued;
    this.#groups.match(message.topic, ({ group, image, leftAt }) => {
      if (offset < image.cursor || sent.has(group.name) || returned.has(group)) return;
      group.backlog.restore({ offset, bytes }, since, false);
      if (group.backlog.excess > 0) this.#noteExcess(group, leftAt, message);
      queued++;
    });
    return queued;
  }

  #ageMs(timestamp: bigint): number {
    if (timestamp === 0n) return 0;
    return Math.max(0, Number((this.context.clock.wall() - timestamp) / NANOSECONDS_PER_MS));
  }

  // --------------------------------------------------------------------------------------- settling

  /** @param wait holds back the broker's own limit on sessions, after a long gap */
  async settle(keepsRefused: boolean, wait: AbsenceWait | undefined): Promise<void> {
    const { disconnects, refused } = this.sessions;
    const now = this.context.clock.wall();
    let checked = 0;
    for (const session of this.#sessions.keys()) {
      if (++checked % SESSIONS_A_READ === 0) this.#limitGarbage();
      const undated = isUndated(session.lifetime.awaySince, now);
      if (undated) {
        session.lifetime.awaySince = isUndated(this.#loadedAt, now) ? now : this.#loadedAt;
      }
      const awayMs = Math.max(0, Number((now - session.lifetime.awaySince) / NANOSECONDS_PER_MS));
      const leftMs = session.lifetime.expiry * 1_000 - awayMs;
      if (session.ended) continue;
      const cut = session.will.armed !== undefined && session.will.due === 0n;
      if (cut) this.#cut.push([session.will.armed!, session]);
      // A non-durable session is kept for as long as its Will is waiting.
      if (cut && !session.durable) continue;
      const isHeld = wait !== undefined && session.lifetime.isCapped;
      if (leftMs <= 0 && !isHeld) {
        this.context.counters.sessionsDropped.add("expired_while_stopped");
        await disconnects.endExpired(session, "start");
        continue;
      }
      if (refused.add(session) && !keepsRefused) {
        await refused.end(session, "start");
        continue;
      }
      this.context.counters.sessionsRestored++;
      if (isHeld) this.#hold(session, wait);
      else disconnects.armExpiry(session, leftMs);
      if (undated) void disconnects.storeDisconnect(session);
      if (session.will.armed === undefined || session.will.due === 0n) continue;
      // The clock may have gone back since the last run.
      const dueMs = Number((session.will.due - now) / NANOSECONDS_PER_MS);
      const waitMs = Math.min(dueMs, session.will.armed.delay * 1_000);
      if (waitMs > 0) disconnects.waitWill(session, waitMs);
      else await disconnects.fireWill(session, "start");
    }
    await this.#endGroups();
  }

  #hold(session: Session, wait: AbsenceWait): void {
    const { context: { clock }, sessions: { disconnects } } = this;
    const { lifetime } = session;
    lifetime.expiryTimer = wait.hold({
      leftMs: () =>
        lifetime.expiry * 1_000 - toMilliseconds(ageOf(lifetime.awaySince, clock.wall())),
      bytes: () => logReaders.of(session)?.bytes ?? 0,
      expireIn: (delayMs) => disconnects.armExpiry(session, delayMs),
    });
  }

  /**
   * Starts the grace period for the clients that were connected when the broker stopped. If a
   * client does not reconnect in that period, its Will is published. Call this last at startup, so
   * that a slow startup does not use up the period.
   */
  awaitReturns(graceMs: number | undefined): void {
    const { disconnects } = this.sessions;
    const waitMs = ([will, { durable, lifetime }]: CutWill) =>
      Math.max(
        willGraceMs(graceMs, lifetime.login?.keepAlive ?? 0),
        durable ? will.delay * 1_000 : 0,
      );
    // Of equal Wills, the one that is due first is dropped first, which leaves the others most time.
    const all = this.#cut.sort((a, b) => waitMs(a) - waitMs(b));
    for (const cut of this.deps.wills.cut.begin(all, this.#sessions.keys())) {
      const [, session] = cut;
      if (session.durable) disconnects.waitWill(session, waitMs(cut));
      else disconnects.armExpiry(session, waitMs(cut));
    }
  }

  async #endGroups(): Promise<void> {
    const { shares } = this.deps;
    const end = shares.memberless();
    if (end.length === 0) return;
    await this.store.end(NO_SESSION, "departed", { end, returned: [] });
    shares.ended(end);
  }
}

/**
 * `configuredMs` is `will_grace`. `keepAlive` is in seconds, and 0 if the client has none or it was
 * not stored.
 */
function willGraceMs(configuredMs: number | undefined, keepAlive: number): number {
  const silenceMs = 1_500 * (keepAlive || Infinity);
  if (configuredMs !== undefined) return Math.min(configuredMs, silenceMs);
  return Math.min(Math.max(silenceMs, MIN_WILL_GRACE_MS), MAX_WILL_GRACE_MS);
}

/** Messages that were already in flight are handled by the caller. */
function owed(session: Session, { offset, message }: StoredRecord): boolean {
  if (message.groupCopy) return false;
  if (message.onlyFor !== "") return message.onlyFor === session.clientId;
  if (message.qos === 0) return false;
  return session.subscriptionsFor(message.topic).some((subscription) =>
    subscription.qos > 0 && subscription.logOffset <= offset &&
    !(subscription.noLocal && message.clientId === session.clientId)
  );
}
