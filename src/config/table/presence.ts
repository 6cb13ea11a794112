/** The configuration keys of presence, which publishes connects and disconnects. */
import type { Key } from "./key.ts";
import { count, flag, optionalBlock, seconds, text } from "./kinds.ts";

export const PRESENCE_KEYS = [
  {
    path: "broker.presence",
    kind: optionalBlock,
    doc: "Enables [presence](presence.md): the broker publishes which clients are online. Write " +
      "`presence: true` to use the defaults.",
  },
  {
    path: "broker.presence.enabled",
    kind: flag,
    default: "true",
    doc: "Write `false` to stop publishing presence while your channels or ACL rules still name " +
      "its topics.",
  },
  {
    path: "broker.presence.node",
    field: false,
    kind: text,
    default: { says: "broker.id" },
    doc: "The name of this broker in the topics of presence events, which begin with " +
      "`$SYS/brokers/<node>/`.",
  },
  {
    path: "broker.presence.offline_expiry",
    kind: seconds("1s", undefined, "no limit"),
    default: "7d",
    doc: "How long the retained `offline` state of a client is kept after it disconnects.",
  },
  {
    path: "broker.presence.max_offline",
    kind: count(1),
    default: "10000",
    doc: "The maximum number of offline clients whose presence state is kept. Beyond it, the " +
      "oldest state is removed.",
  },
] as const satisfies readonly Key[];
