import type { StorageFailure } from "../../../storage/contract.ts";
import { type BorrowedMessage, ownedMessage } from "../../../storage/record.ts";
import type { BroadcastLog } from "../../broadcast/log.ts";
import type { Destination } from "../../destination.ts";
import type { ShareGroup } from "../../share/group.ts";
import {
  type ChannelRow,
  channelRow,
  deliveryCostIn,
  type LogRow,
  passesUnstored,
  passOn,
  reportRecord,
} from "../one_row.ts";
import type { Accepted, Pipeline, PublishCallback } from "../pipeline.ts";
import { GeneralPublication } from "./general_publication.ts";

/**
 * Stores and delivers a publish to a channel, in the cases where one storage write may not be
 * enough. More writes are needed if the message:
 * - must be kept for a shared subscription with persistent members,
 * - is copied elsewhere, such as to an AMQP queue, or
 * - completes a QoS 2 exchange.
 *
 * The channel's readers get the record when its own write is done, which is before the answer.
 */
export class ChannelPublication extends GeneralPublication {
  private readonly destination: Destination;
  protected readonly required: ChannelRow;
  protected readonly logRow: LogRow | undefined;
  protected readonly reach: number;
  protected readonly recipients: readonly ShareGroup[];
  #recorded = false;

  constructor(
    publisher: Pipeline,
    accepted: Accepted,
    callback: PublishCallback,
    token: number,
  ) {
    super(publisher, accepted, callback, token);
    const { message, groups } = accepted;
    const channel = this.destination = accepted.channel!;
    this.required = channelRow(channel, message);
    this.reach = deliveryCostIn(channel, message);
    this.recipients = groups.filter((group) => group.keeps(message));
    this.logRow = this.recipients.length === 0
      ? undefined
      : copyRow(publisher.destinations.broadcastLog, message);
    this.patient = message.qos < 2 && this.mayWait();
  }

  protected override requiredStored(): void {
    this.#recorded = true;
    reportRecord(this.destination, this.required.offset, this.message, this.bytes);
  }

  protected passesOn(failure: StorageFailure): boolean {
    return !this.#recorded &&
      passesUnstored(this.destination, this.message, this.callback, failure);
  }

  protected refused(passedOn: boolean): void {
    // Another provider may have stored the log row anyway. It is reported with no recipients.
    const { logRow } = this;
    if (logRow !== undefined && logRow.offset > 0) {
      this.publisher.destinations.broadcastLog.recorded(logRow.offset, logRow.message, []);
    }
    if (passedOn) passOn(this.destination, this.message);
  }

  protected answered(): void {
    const { broadcastLog } = this.publisher.destinations;
    const row = this.logRow;
    if (row !== undefined && row.offset > 0) {
      broadcastLog.recorded(row.offset, ownedMessage(row.message), this.recipients, this.bytes);
    }
    this.fromMemory?.forEach((each) => each.offer(ownedMessage(this.message), true));
    if (this.accepted.groups.length === this.recipients.length) return;
    const owned = ownedMessage(this.message);
    for (const group of this.accepted.groups) {
      if (!this.recipients.includes(group)) group.offer(owned, true);
    }
  }
}

/**
 * Shared subscriptions read their queued messages from the broadcast log. Ordinary subscribers read
 * that log too, and `groupCopy` tells them to skip the copy.
 */
function copyRow(broadcastLog: BroadcastLog, message: BorrowedMessage): LogRow {
  return {
    kind: "append",
    store: broadcastLog.store,
    message: { ...message, groupCopy: true },
    offset: 0,
  };
}
