import type { StoredSubscription } from "../../storage/contract.ts";
import type { Headers, Offset } from "../../storage/record.ts";
import { intersects, isSystem } from "../../topics/filter.ts";
import type { Broadcast } from "../broadcast/broadcast.ts";
import type { AppendChannel } from "../channels/append.ts";
import type { LatestChannel } from "../channels/latest.ts";
import type { QueueChannel } from "../channels/queue.ts";
import type { Context } from "../context.ts";
import { DeclaredSlices } from "./declared_slices.ts";
import { type FilterRequest, isPlain, isShared, QUEUE_FORM } from "./filter_admission.ts";
import type { ReasonCode } from "../refusals/reason.ts";
import { type RetainedDependencies, serveRetained } from "../broadcast/retained.ts";
import type { Routes } from "../routes.ts";
import type { Session } from "../session/session.ts";
import type { Shares } from "../share/shares.ts";
import type { Channel } from "../channels/channel.ts";
import type { SystemTopics } from "../broadcast/system_topics.ts";

export interface Grantable {
  readonly code: ReasonCode;
  readonly subscription: StoredSubscription;
  readonly request: FilterRequest;
  /** The session did not hold the filter before. */
  readonly fresh: boolean;
}

/** Joins a session to what its filters reach, and parts them again. It decides and stores nothing. */
export class Joins {
  readonly #slices = new DeclaredSlices();

  constructor(
    private readonly context: Context,
    private readonly routes: Routes<Channel>,
    private readonly broadcast: Broadcast,
    private readonly shares: Shares,
    private readonly retained: RetainedDependencies,
    readonly system: SystemTopics | undefined,
  ) {}

  /** In the turn of the SUBACK: every filter is recorded before any of them replays. */
  begin(
    session: Session,
    userProperties: Headers | undefined,
    granted: readonly Grantable[],
    positions: ReadonlyMap<AppendChannel, Offset | undefined>,
  ): void {
    const deletions = (userProperties ?? []).some(([name]) => name === "saguin-deletions");
    const scans: string[] = [];
    const latest = new Map<
      LatestChannel,
      { filter: string; stateScan: boolean; deletions: boolean }[]
    >();
    for (const { subscription } of granted) this.record(session, subscription);
    for (const { subscription, request: asked, fresh } of granted) {
      const { filter } = subscription;
      const wanted = asked.retainHandling === 0 || (asked.retainHandling === 1 && fresh);
      this.#queue(filter)?.join(session);
      if (!isPlain(filter)) continue;
      if (wanted) scans.push(filter);
      for (const channel of this.routes.touched(filter)) {
        if (channel.kind === "append") {
          this.#joinAppend(session, channel, positions.get(channel), asked.retainHandling === 2);
        } else if (channel.kind === "latest") {
          const requests = latest.get(channel) ?? [];
          requests.push({ filter, stateScan: wanted, deletions });
          latest.set(channel, requests);
        }
      }
    }
    for (const [channel, requests] of latest) channel.join(session, requests);
    this.system?.serve(session, scans);
    if (scans.length > 0) serveRetained(session, scans, this.retained, this.context);
  }

  #joinAppend(
    session: Session,
    channel: AppendChannel,
    stored: Offset | undefined,
    fromNow: boolean,
  ): void {
    const known = channel.consumer(session);
    const consumer = channel.join(session, stored, fromNow);
    if (known !== undefined && fromNow) consumer.seek(channel.store.next());
    consumer.unpause();
  }

  /** The session holds the filter; nothing is replayed for it yet. */
  record(session: Session, subscription: StoredSubscription): void {
    const { filter } = subscription;
    const plain = isPlain(filter);
    const several = plain &&
      this.routes.touched(filter).filter(({ kind }) => kind !== "queue").length > 1;
    session.subscribe(subscription, several);
    if (plain) {
      this.broadcast.add(filter, session);
      if (isSystem(filter)) this.system?.watched();
      this.#declare(session, subscription);
    } else if (isShared(filter)) this.shares.join(session, subscription);
  }

  #declare({ clientId }: Session, { filter, partitions }: StoredSubscription): void {
    if (partitions === undefined) return this.#slices.withdraw(filter, clientId);
    const other = this.#slices.declare(filter, clientId, partitions.count);
    if (other === undefined) return;
    this.context.log.warn(
      "two clients divide the same filter into different numbers of partitions",
      {
        filter,
        client: clientId,
        partitions: partitions.count,
        other,
      },
    );
  }

  /** False: the session did not hold the filter. */
  forget(session: Session, filter: string): boolean {
    if (!session.unsubscribe(filter)) return false;
    this.#withdraw(session, filter);
    if (!isPlain(filter)) return true;
    for (const channel of this.routes.touched(filter)) {
      if (channel.kind === "queue" || this.#stillReaches(session, channel)) continue;
      if (channel.kind === "append") channel.consumer(session)?.pause();
      else channel.leave(session);
    }
    return true;
  }

  /** Nothing new comes of the filter. */
  #withdraw(session: Session, filter: string): void {
    if (isShared(filter)) this.shares.leave(session, filter);
    else if (isPlain(filter)) {
      this.broadcast.remove(filter, session);
      this.#slices.withdraw(filter, session.clientId);
    } else this.#queue(filter)?.leave(session);
  }

  /** The queue that a pin names. */
  #queue(filter: string): QueueChannel | undefined {
    if (!filter.startsWith(QUEUE_FORM)) return undefined;
    const channel = this.routes.channel(filter.slice(QUEUE_FORM.length));
    return channel?.kind === "queue" ? channel : undefined;
  }

  #stillReaches(session: Session, channel: AppendChannel | LatestChannel): boolean {
    const placement = this.routes.placement(channel.name);
    if (placement === undefined) return false;
    for (const filter of session.subscriptions.keys()) {
      if (isPlain(filter) && placement.filters.some((claim) => intersects(claim, filter))) {
        return true;
      }
    }
    return false;
  }

  /** The session connected for the first time since the start: it reads what its filters reach. */
  joinAll(session: Session): void {
    for (const { filter } of session.subscriptions.values()) {
      this.#queue(filter)?.join(session);
      if (!isPlain(filter)) continue;
      for (const channel of this.routes.touched(filter)) {
        if (channel.kind === "append") this.#joinAppend(session, channel, undefined, false);
        else if (channel.kind === "latest") {
          channel.join(session, [{ filter, stateScan: true, deletions: false }]);
        }
      }
    }
  }

  /** The session ended. */
  leaveAll(session: Session): void {
    for (const filter of session.subscriptions.keys()) {
      // Its groups hear of it from whoever ends it, with what they get back.
      if (isShared(filter)) continue;
      this.#withdraw(session, filter);
      if (!isPlain(filter)) continue;
      for (const channel of this.routes.touched(filter)) {
        if (channel.kind === "latest") channel.leave(session);
      }
    }
  }
}
