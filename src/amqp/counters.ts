import { LabelledCounter } from "../broker/counters.ts";
import type { ReplyCode } from "./reply.ts";

/** Why a message that the other protocol could have had did not cross. */
export type SkipCause = "reserved_topic" | "key_too_long" | "no_topic" | "too_large" | "refused";

/** Why a binding that matched got no copy: it matched by a dot within a level, or the key was not granted. */
export const WITHHELD_CAUSES = ["dotted_level", "not_authorized"] as const;
export type WithheldCause = typeof WITHHELD_CAUSES[number];

/** Why a message left its queue unacknowledged, as `x-death` spells it. */
export type DeathReason = "rejected" | "expired" | "maxlen" | "delivery_limit";

/** Why a queue did not get its copy of a message that the broker accepted. */
export type MissCause = "queue_full" | "binding_suspended";

/** Plain counters of the AMQP listener, rendered when somebody asks. */
export class AmqpCounters {
  connections = 0;
  channels = 0;
  published = 0;
  confirmed = 0;
  returned = 0;
  /** What the bound of queues has cost that were not stored and are gone. */
  droppedByGone = 0;
  /** Copies that a full queue refused. */
  queueFull = 0;
  deadLettersDropped = 0;
  /** Properties and headers that the other protocol could not carry. */
  propertiesLeftOut = 0;
  readonly died = new LabelledCounter<DeathReason>();
  readonly missed = new LabelledCounter<MissCause>();
  readonly refused = new LabelledCounter<ReplyCode>();
  readonly withheld = new LabelledCounter<WithheldCause>();
  readonly skippedToMqtt = new LabelledCounter<SkipCause>();
  readonly skippedFromMqtt = new LabelledCounter<SkipCause>();
}
