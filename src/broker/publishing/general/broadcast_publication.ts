import {
  isAtBound,
  isOutage,
  isUnwritable,
  type LatestStore,
  type Provider,
  type PublishRow,
  type StorageFailure,
} from "../../../storage/contract.ts";
import type { BorrowedMessage } from "../../../storage/record.ts";
import { isSystem } from "../../../topics/filter.ts";
import type { Recipient } from "../../broadcast/log.ts";
import { SENT_AT_ONCE } from "../../destination.ts";
import type { Release } from "../copies.ts";
import type { ChannelRow, LogRow } from "../one_row.ts";
import { OrdinaryDelivery } from "../ordinary/delivery.ts";
import type { DeliveryMoment } from "../ordinary/going_ahead.ts";
import { type Accepted, homesOf, type Pipeline, type PublishCallback } from "../pipeline.ts";
import { GeneralPublication } from "./general_publication.ts";

/** Stores a publish on an ordinary topic, and tells its delivery how the writes have ended. */
export class BroadcastPublication extends GeneralPublication {
  protected readonly required: ChannelRow | undefined;
  protected readonly logRow: LogRow | undefined;
  protected readonly reach: number;
  readonly #delivery: OrdinaryDelivery;
  readonly #moment: DeliveryMoment;

  /** @param releases true if the publish completes a QoS 2 exchange */
  constructor(
    publisher: Pipeline,
    accepted: Accepted,
    callback: PublishCallback,
    token: number,
    releases: boolean,
  ) {
    super(publisher, accepted, callback, token);
    const { message, subscribers, copies } = accepted;
    const { destinations, destinations: { broadcast, broadcastLog, retained } } = publisher;
    const audience = broadcast.audience(message, subscribers);
    this.reach = audience.recipients.length + SENT_AT_ONCE * audience.live.length;
    const stores = releases || copies.length > 0;
    this.#delivery = new OrdinaryDelivery(
      destinations,
      accepted,
      audience,
      callback,
      this.bytes,
      stores,
    );
    this.required = message.retain ? retainRow(retained, message) : undefined;
    this.logRow = this.recipients.length === 0
      ? undefined
      : { kind: "append", store: broadcastLog.store, message, offset: 0 };
    this.#moment = this.unmatched && !message.retain
      ? "submitted"
      : publisher.goingAhead.moment(message, callback, () => this.#homes());
    this.patient = this.#goesAhead && !releases && this.mayWait();
  }

  get #goesAhead(): boolean {
    return this.#moment === "submitted";
  }

  protected get recipients(): readonly Recipient[] {
    return this.#delivery.owed;
  }

  #homes(): Provider[] {
    const rows = [this.required, this.logRow].filter((row) => row !== undefined);
    return [...homesOf(this.accepted), ...rows.map(({ store }) => this.publisher.homeOf(store))];
  }

  override submit(release?: Release): this {
    const { order } = this.publisher.destinations.broadcast;
    const delivery = this.#delivery;
    this.retainsAtOnce = order.isOpen;
    if (!delivery.hasTurn) return super.submit(release);
    order.handOver(() => {
      super.submit(release);
      if (this.message.retain && this.onceSubmitted(() => order.liftBar())) order.bar();
    });
    if (this.#goesAhead) delivery.goAhead(this.expectedOffset);
    if (this.message.qos === 0 && delivery.isUnsent && !this.unmatched) order.hurry();
    return this;
  }

  protected override committed(rows: readonly PublishRow[], isLast: boolean): void {
    const { logRow, required } = this;
    const isAll = this.#moment === "committed" && isLast;
    const has = (row: PublishRow) => isAll || this.#goesAhead && rows.includes(row);
    if (logRow === undefined ? isAll : has(logRow)) this.#delivery.committed(logRow?.offset ?? 0);
    if (required !== undefined && has(required)) this.#delivery.retaining!.written(required.offset);
  }

  protected override logHasNoRoom(): void {
    if (this.#goesAhead) this.#delivery.written(0, this.fromMemory);
  }

  /** Local subscribers must not wait for a slow uplink. */
  protected override awaitsPeers(): void {
    const { qos, retain } = this.message;
    const { retrying, storesFirst } = this.callback;
    const mayGo = qos < 2 && !retain && this.logRow === undefined && !retrying && !storesFirst;
    if (mayGo && !this.#goesAhead) this.#delivery.goAhead(0);
  }

  protected answered(): void {
    if (this.unmatched && !isSystem(this.message.topic)) this.publisher.countUnmatched();
    this.#delivery.written(this.logRow?.offset ?? 0, this.fromMemory);
    this.#delivery.retaining?.written(this.required?.offset ?? 0);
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
      copies.every(({ rows, unstored, bypass }) => rows.length === 0 || unstored || bypass);
  }

  protected refused(passedOn: boolean): void {
    if (passedOn) return this.answered();
    this.#delivery.refused(this.logRow?.offset ?? 0);
    this.#delivery.retaining?.written(0);
  }
}

function retainRow(retained: LatestStore, message: BorrowedMessage): ChannelRow {
  return { kind: "retain", store: retained, message, offset: 0 };
}
