import { WaitingClients } from "./waiting_clients.ts";
import {
  type CopyOf,
  counter,
  countersOf,
  labelled,
  type LabelOf,
  totalOf,
} from "./counter_table.ts";
import { PositionLosses } from "./losses.ts";
import { Takeovers } from "./takeovers.ts";
import { Sightings } from "../control_characters.ts";
import { MissingRules } from "../refusals/missing_rules.ts";
import { RecentRefusals } from "../refusals/recent_refusals.ts";
import { RefusedClients } from "../refusals/refused_clients.ts";
import { type ReasonCode, refusalName } from "../refusals/reason.ts";

export type WillCause = "immediate" | "delayed" | "session_ended" | "start";

/**
 * Declares the counters of MQTT and of the broker core, in the order in which `/metrics` lists
 * them.
 */
export const BROKER_COUNTERS = {
  connections: counter({
    metric: "saguin_connections_total",
    help: "Connections accepted.",
    after: "saguin_connections_by_protocol",
  }),
  sessionExpiryShortened: counter({
    metric: "saguin_session_expiry_shortened_total",
    help: "CONNECTs given a shorter session expiry than requested.",
    after: "saguin_max_session_expiry_seconds",
  }),
  sessionsRestored: counter({
    metric: "saguin_sessions_restored_total",
    help: "Sessions restored from storage at start.",
  }),
  sessionsDropped: labelled({
    metric: "saguin_sessions_dropped_total",
    help: "Persistent sessions that were discarded, by cause.",
    label: "cause",
    values: ["expired_while_stopped", "storage_full", "subscription_refused"],
  }),
  willsPublished: labelled<WillCause>({
    metric: "saguin_wills_published_total",
    help: "Wills published for clients, by trigger.",
    label: "cause",
    after: "saguin_session_queue_bytes",
  }),
  willsCancelled: counter({
    metric: "saguin_wills_cancelled_total",
    help: "Wills cancelled because the client reconnected within the Will delay.",
  }),
  qos2Abandoned: counter({
    metric: "saguin_qos2_abandoned_total",
    help: "QoS 2 publishes that were received but never released with PUBREL.",
    after: "saguin_qos2_held",
  }),
  packetsReceived: counter({ help: "MQTT packets of every type that were received." }),
  packetsSent: counter({ help: "MQTT packets of every type that were sent." }),
  bytesReceived: counter({
    metric: "saguin_bytes_received_total",
    help: "Bytes read from MQTT connections.",
    after: "saguin_qos2_max_inflight_per_client",
    plot: "bytes_in",
  }),
  bytesSent: counter({
    metric: "saguin_bytes_sent_total",
    help: "Bytes written to MQTT connections.",
    plot: "bytes_out",
  }),
  publishesReceived: counter({
    metric: "saguin_publishes_received_total",
    help: "Publishes that arrived, refused ones included.",
    plot: "publishes",
  }),
  delivered: counter({
    metric: "saguin_deliveries_sent_total",
    help: "Publishes sent to subscribers.",
    plot: "deliveries",
  }),
  broadcastPublished: counter({
    help: "Broadcasts accepted. A publish into a channel is counted by that channel.",
  }),
  // The label values of the next two rows come from `refusalName`.
  connectionsRefused: labelled<string>({
    metric: "saguin_connections_refused_total",
    help: "Connections that the broker refused or closed with an error, by reason.",
    label: "reason",
    after: "saguin_published_total",
  }),
  publishRefused: labelled<string>({
    metric: "saguin_publish_refused_total",
    help: "Publishes refused, by reason.",
    label: "reason",
  }),
  subscriptionsRefused: labelled<ReasonCode>({
    metric: "saguin_subscriptions_refused_total",
    help: "Topic filters refused in a SUBACK, by reason.",
    label: "reason",
    text: (code) => refusalName({ code }),
  }),
  broadcastUnmatched: counter({
    metric: "saguin_broadcast_unmatched_total",
    help: "Publishes matching no channel and no subscription.",
  }),
  storeAfter: labelled({
    metric: "saguin_store_after_messages_total",
    help: "Publishes that broker.session.store_after concerns, by the way that they took.",
    label: "way",
    values: ["direct", "stored", "stored_late"],
  }),
  deliveriesDropped: counter({
    metric: "saguin_deliveries_dropped_total",
    help: "QoS 0 broadcast deliveries dropped because the outbound queue was full.",
    plot: "dropped",
  }),
  deliveriesExpired: counter({
    metric: "saguin_deliveries_expired_total",
    help: "Deliveries discarded because their Message Expiry ran out.",
  }),
  deliveriesEvicted: counter({
    metric: "saguin_deliveries_evicted_total",
    help: "Stored deliveries that absent subscribers lost because their queues filled max_bytes.",
  }),
  sharesHeld: counter({
    metric: "saguin_shares_held_total",
    help: "Messages added to the backlogs of shared subscriptions.",
  }),
  sharesDrained: counter({
    metric: "saguin_shares_drained_total",
    help: "Messages sent from the backlogs of shared subscriptions to their members.",
  }),
  sharesDropped: labelled({
    metric: "saguin_shares_dropped_total",
    help: "Messages dropped from the backlogs of shared subscriptions, by cause.",
    label: "cause",
    values: [
      "backlog_full",
      "expired",
      "member_ended",
      "no_member_left",
      "not_authorized",
      "storage_full",
    ],
    plot: "dropped",
  }),
  sessionDeliveriesDropped: labelled({
    metric: "saguin_session_deliveries_dropped_total",
    help: "Messages for a session that were dropped before delivery, by cause.",
    label: "cause",
    values: [
      "no_shared_member",
      "packet_ids_exhausted",
      "session_queue_full",
      "storage_full",
      "too_large",
    ],
    plot: "dropped",
  }),
};

export type ShareDropCause = LabelOf<typeof BROKER_COUNTERS.sharesDropped>;

export type CountersCopy = CopyOf<typeof BROKER_COUNTERS>;

export class Counters extends countersOf(BROKER_COUNTERS) {
  readonly refusedClients = new RefusedClients();
  readonly refusedPublishers = new RefusedClients();
  readonly recentRefusals = new RecentRefusals();
  readonly missingRules = new MissingRules();
  readonly positionLosses = new PositionLosses();
  readonly controlCharacters = new Sightings();
  /** The monotonic time at which storage may last have turned away a connection or a bridge. */
  shutOutAt = -Infinity;
  /** The monotonic time at which each provider has last refused a publish at its `max_bytes`. */
  readonly refusedAtBound = new Map<string, number>();
  readonly waitingClients = new WaitingClients();
  readonly takeovers = new Takeovers();

  /**
   * Counts a message that a shared subscription dropped before queueing it. The message is counted
   * as both "queued" and "dropped". This keeps the formula for monitoring correct:
   * `backlog = queued - sent - dropped`.
   */
  shareDropped(cause: ShareDropCause): void {
    this.sharesHeld++;
    this.sharesDropped.add(cause);
  }
}

export function droppedDeliveries(
  counters: CountersCopy,
): number {
  return counters.deliveriesDropped + totalOf(counters.sessionDeliveriesDropped) +
    totalOf(counters.sharesDropped);
}
