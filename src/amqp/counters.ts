import {
  counter,
  countersOf,
  labelled,
  type LabelOf,
} from "../broker/diagnostics/counter_table.ts";
import type { ReplyCode } from "./reply.ts";

export type SkipCause =
  | "reserved_topic"
  | "key_too_long"
  | "no_topic"
  | "too_large"
  | "refused"
  | "session_offline";

/** Spelled as in the `x-death` header. */
export type DeathReason = "rejected" | "expired" | "maxlen" | "delivery_limit";

/** Why a bound queue did not receive a message, although the broker accepted the publish. */
export type MissCause = "queue_full" | "binding_suspended";

/** In the order in which `/metrics` lists them. */
export const AMQP_COUNTERS = {
  connections: counter({
    metric: "saguin_amqp_connections",
    help: "AMQP connections that are open.",
    type: "gauge",
  }),
  channels: counter({
    metric: "saguin_amqp_channels",
    help: "AMQP channels that are open.",
    type: "gauge",
  }),
  bytesReceived: counter({ help: "Bytes read from AMQP connections.", plot: "bytes_in" }),
  bytesSent: counter({ help: "Bytes written to AMQP connections.", plot: "bytes_out" }),
  delivered: counter({
    help: "Messages sent with basic.deliver or basic.get-ok.",
    plot: "deliveries",
  }),
  droppedByGone: counter({
    help:
      "Messages dropped at the length limit of queues that were not stored and no longer exist.",
  }),
  published: counter({
    metric: "saguin_amqp_published_total",
    help: "AMQP publishes that were received completely.",
    after: "saguin_amqp_queue_dropped_total",
    plot: "publishes",
  }),
  confirmed: counter({
    metric: "saguin_amqp_confirmed_total",
    help: "AMQP publishes confirmed.",
  }),
  returned: counter({
    metric: "saguin_amqp_returned_total",
    help: "Mandatory publishes returned.",
  }),
  refused: labelled<ReplyCode>({
    metric: "saguin_amqp_refused_total",
    help: "Channels and connections closed with an exception, by reply code.",
    label: "code",
  }),
  queueFull: counter({
    metric: "saguin_amqp_queue_full_total",
    help: "Messages that a full AMQP queue refused.",
  }),
  missed: labelled<MissCause>({
    metric: "saguin_amqp_copies_missed_total",
    help: "Copies that an AMQP queue did not get because it was full or a binding was suspended.",
    label: "cause",
    plot: "dropped",
  }),
  died: labelled<DeathReason>({
    metric: "saguin_amqp_died_total",
    help: "Messages that left an AMQP queue unacknowledged and were dead-lettered or discarded.",
    label: "reason",
  }),
  deadLettersDropped: counter({
    metric: "saguin_amqp_dead_letters_dropped_total",
    help: "Dead letters that were dropped because no queue accepted them.",
    after: "saguin_amqp_dead_letters_waiting",
  }),
  propertiesLeftOut: counter({
    metric: "saguin_crossing_properties_left_out_total",
    help: "Properties and headers that the other protocol could not carry.",
  }),
  withheld: labelled({
    metric: "saguin_crossing_withheld_total",
    help: "Copies that were withheld because a user may not write their routing key.",
    label: "cause",
    values: ["dotted_level", "not_authorized"],
  }),
  // The next two rows share the metric saguin_crossing_skipped_total, which has two labels.
  skippedToMqtt: labelled<SkipCause>({
    help: "AMQP messages that were not passed to MQTT.",
    label: "cause",
  }),
  skippedFromMqtt: labelled<SkipCause>({
    help: "MQTT messages that were not passed to AMQP.",
    label: "cause",
  }),
};

/** `dotted_level` means that a binding matched only because of a dot in an MQTT topic. */
export type WithheldCause = LabelOf<typeof AMQP_COUNTERS.withheld>;

export class AmqpCounters extends countersOf(AMQP_COUNTERS) {}
