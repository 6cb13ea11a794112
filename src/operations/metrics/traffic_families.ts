/** What arrives, what leaves, what is refused or lost: metrics 21 to 36 of the catalogue. */
import { type ReasonCode, refusalName } from "../../broker/refusals/reason.ts";
import type { Family } from "./exposition.ts";
import { byCause, byReason, type Scrape, single } from "./family.ts";

/** Refusals of subscriptions are counted by their code. */
function named(counts: ReadonlyMap<ReasonCode, number>): ReadonlyMap<string, number> {
  return new Map([...counts].map(([code, count]) => [refusalName({ code }), count]));
}

export const TRAFFIC_FAMILIES: readonly Family<Scrape>[] = [
  single(
    "saguin_bytes_received_total",
    "counter",
    "Bytes read from MQTT connections.",
    ({ stats }) => stats.counters.bytesReceived,
  ),
  single(
    "saguin_bytes_sent_total",
    "counter",
    "Bytes written to MQTT connections.",
    ({ stats }) => stats.counters.bytesSent,
  ),
  single(
    "saguin_publishes_received_total",
    "counter",
    "Publishes that arrived, refused ones included.",
    ({ stats }) => stats.counters.publishesReceived,
  ),
  single(
    "saguin_deliveries_sent_total",
    "counter",
    "Publishes sent to subscribers.",
    ({ stats }) => stats.counters.delivered,
  ),
  single(
    "saguin_deliveries_refused_total",
    "counter",
    "Broadcast deliveries not sent for lack of session room or packet ids.",
    ({ stats: { counters: { sessionDeliveriesDropped } } }) =>
      (sessionDeliveriesDropped.get("session_queue_full") ?? 0) +
      (sessionDeliveriesDropped.get("packet_ids_exhausted") ?? 0),
  ),
  {
    name: "saguin_published_total",
    type: "counter",
    labels: ["channel"],
    help: "Publishes accepted, per channel and for broadcast.",
    samples: ({ stats }, add) => {
      for (const { name, published } of stats.channels) add(published, name);
      add(stats.counters.broadcastPublished, "broadcast");
    },
  },
  byReason(
    "saguin_connections_refused_total",
    "Connections refused or ended by a refusal, by reason.",
    ({ stats }) => stats.counters.connectionsRefused,
  ),
  byReason(
    "saguin_publish_refused_total",
    "Publishes refused, by reason.",
    ({ stats }) => stats.counters.publishRefused,
  ),
  byReason(
    "saguin_subscriptions_refused_total",
    "Topic filters refused in a SUBACK, by reason.",
    ({ stats }) => named(stats.counters.subscriptionsRefused),
  ),
  single(
    "saguin_broadcast_unmatched_total",
    "counter",
    "Publishes matching no channel and no subscription.",
    ({ stats }) => stats.counters.broadcastUnmatched,
  ),
  single(
    "saguin_deliveries_dropped_total",
    "counter",
    "QoS 0 broadcast deliveries shed at a full outbound queue.",
    ({ stats }) => stats.counters.deliveriesDropped,
  ),
  single(
    "saguin_deliveries_expired_total",
    "counter",
    "Deliveries discarded because their Message Expiry ran out.",
    ({ stats }) => stats.counters.deliveriesExpired,
  ),
  single(
    "saguin_deliveries_evicted_total",
    "counter",
    "Deliveries whose stored broadcast was removed to make room at a provider's max_bytes.",
    ({ stats }) => stats.counters.deliveriesEvicted,
  ),
  single(
    "saguin_shares_held_total",
    "counter",
    "Deliveries placed on shared groups' lists.",
    ({ stats }) => stats.counters.sharesHeld,
  ),
  single(
    "saguin_shares_drained_total",
    "counter",
    "Deliveries shared groups handed to members.",
    ({ stats }) => stats.counters.sharesDrained,
  ),
  byCause(
    "saguin_shares_dropped_total",
    "Deliveries shared groups dropped.",
    [
      "backlog_full",
      "expired",
      "member_ended",
      "no_member_left",
      "not_authorized",
      "storage_full",
    ],
    ({ stats }) => stats.counters.sharesDropped,
  ),
  byCause(
    "saguin_session_deliveries_dropped_total",
    "Deliveries sessions never received.",
    [
      "no_shared_member",
      "packet_ids_exhausted",
      "session_queue_full",
      "storage_full",
      "too_large",
    ],
    ({ stats }) => stats.counters.sessionDeliveriesDropped,
  ),
];
