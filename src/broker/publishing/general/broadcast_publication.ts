import type { OrderSlot } from "../../../platform/async/in_order.ts";
import {
  isAtBound,
  isOutage,
  isUnwritable,
  type LatestStore,
  type StorageFailure,
} from "../../../storage/contract.ts";
import {
  type BorrowedMessage,
  type Message,
  type Offset,
  ownedMessage,
} from "../../../storage/record.ts";
import { isAlert, isSystem } from "../../../topics/filter.ts";
import type { Audience } from "../../broadcast/broadcast.ts";
import type { Recipient } from "../../broadcast/log.ts";
import { SENT_AT_ONCE } from "../../destination.ts";
import type { Session } from "../../session/session.ts";
import type { ShareGroup } from "../../share/group.ts";
import type { Release } from "../copies.ts";
import type { ChannelRow, LogRow } from "../one_row.ts";
import type { Accepted, Pipeline, PublishCallback } from "../pipeline.ts";
import { GeneralPublication } from "./general_publication.ts";

/** Stores and delivers a publish on an ordinary topic. */
export class BroadcastPublication extends GeneralPublication {
  protected readonly required: ChannelRow | undefined;
  protected readonly logRow: LogRow | undefined;
  protected readonly reach: number;
  readonly #audience: Audience;
  protected readonly recipients: readonly Recipient[];
  readonly #liveGroups: readonly ShareGroup[];
  /**
   * Keeps the message from overtaking an earlier publish. Undefined if it does not have to wait.
   */
  #place: OrderSlot | undefined;
  /** True if the message is sent to subscribers without waiting for its storage write to finish. */
  #ahead = false;
  #valueWritten: ((offset: Offset) => void) | undefined;

  constructor(
    publisher: Pipeline,
    accepted: Accepted,
    callback: PublishCallback,
    token: number,
  ) {
    super(publisher, accepted, callback, token);
    const { message, subscribers, groups } = accepted;
    const { broadcast, broadcastLog, retained } = publisher.destinations;
    this.#audience = broadcast.audience(message, subscribers);
    const { recipients, live } = this.#audience;
    this.reach = recipients.length + SENT_AT_ONCE * live.length;
    const keeping = groups.filter((group) => group.keeps(message));
    this.recipients = keeping.length === 0 ? recipients : [...recipients, ...keeping];
    this.#liveGroups = keeping.length === groups.length
      ? []
      : groups.filter((group) => !keeping.includes(group));
    this.required = message.retain ? retainRow(retained, message) : undefined;
    this.logRow = this.recipients.length === 0
      ? undefined
      : { kind: "append", store: broadcastLog.store, message, offset: 0 };
  }

  override submit(release?: Release): this {
    const stores = release !== undefined || this.logRow !== undefined ||
      this.accepted.copies.length > 0;
    const { order } = this.publisher.destinations.broadcast;
    this.retainsAtOnce = order.isOpen;
    const place = this.#place = order.publish(this.message, stores, this.callback.orderKey);
    if (place === undefined) return super.submit(release);
    const submit = () => {
      super.submit(release);
      if (this.message.retain && this.onceSubmitted(() => order.liftBar())) order.bar();
    };
    if (!order.goesAhead(this.message) || this.callback.retrying) {
      order.handOver(submit);
      return this;
    }
    this.#ahead = true;
    if (this.message.retain) this.#valueWritten = order.writing(this.message.topic);
    const owned = this.#toDeliver();
    order.handOver(submit);
    let waits = !this.unmatched;
    place(() => {
      waits = false;
      this.#deliver(owned, false);
    });
    if (waits) order.hurry();
    return this;
  }

  protected answered(logged: boolean): void {
    if (this.unmatched && !isSystem(this.message.topic)) this.publisher.countUnmatched();
    if (this.#ahead) return this.#valueWritten?.(this.required!.offset);
    const owned = this.#toDeliver();
    if (this.#place === undefined) this.#deliver(owned, logged);
    else this.#place(() => this.#deliver(owned, logged));
  }

  protected passesOn(failure: StorageFailure): boolean {
    if (this.message.qos > 0 || this.callback.retrying) return false;
    const { copies } = this.accepted;
    if (isAtBound(failure)) {
      return !this.callback.waitsForRoom && copies.some(({ rows }) => rows.length > 0);
    }
    if (isUnwritable(failure)) return true;
    // Any other failure may be a table's own refusal of this row, which refuses the whole publish.
    return isOutage(failure) &&
      copies.every(({ rows, unstored }) => rows.length === 0 || unstored !== undefined);
  }

  protected refused(passedOn: boolean): void {
    if (passedOn && !this.#ahead) this.answered(false);
    else if (this.#ahead) this.#valueWritten?.(0);
    else this.#place?.(() => {});
  }

  /** A reading that only goes into a table needs no copy. A retained one may find a new subscriber. */
  #toDeliver(): Message | undefined {
    return this.unmatched && !this.message.retain ? undefined : ownedMessage(this.message);
  }

  #deliver(message: Message | undefined, logged: boolean): void {
    if (message === undefined) return;
    const { broadcast, broadcastLog } = this.publisher.destinations;
    if (logged) broadcastLog.recorded(this.logRow!.offset, message, this.recipients, this.bytes);
    // An alert that `max_bytes` keeps out of the log still reaches all who are connected.
    const all = !logged && isAlert(message.topic) ? this.accepted : undefined;
    const { reached } = this.callback;
    const subscribers = unreached(this.accepted.subscribers, reached);
    const live = all === undefined ? unreached(this.#audience.live, reached) : subscribers;
    broadcast.deliver(message, live, this.bytes);
    if (reached) live.forEach(({ link }) => link && reached.add(link));
    if (message.retain) {
      const { offset } = this.required!;
      broadcast.deliver(message, broadcast.order.retained(message.topic, offset, subscribers));
    }
    for (const group of all?.groups ?? this.#liveGroups) {
      if (reached?.has(group)) continue;
      reached?.add(group);
      group.offer(message, false);
    }
    if (all === undefined) this.fromMemory?.forEach((each) => each.offer(message, false));
  }
}

/** A new connection counts as unreached, because it may have read the older retained message. */
function unreached(
  sessions: readonly Session[],
  reached: WeakSet<object> | undefined,
): readonly Session[] {
  return reached ? sessions.filter(({ link }) => !(link && reached.has(link))) : sessions;
}

function retainRow(retained: LatestStore, message: BorrowedMessage): ChannelRow {
  return { kind: "retain", store: retained, message, offset: 0 };
}
