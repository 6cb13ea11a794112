/** The validated configuration of bridges. */
import { createHash } from "node:crypto";
import { expandBraces } from "../../topics/braces.ts";
import { type Fields, fieldsOf } from "./fields.ts";
import { parsePeer, type PeerAddress } from "../values/peer.ts";
import type { Block } from "../settings.ts";
import {
  isWebhookUrl,
  resolveWebhook,
  type WebhookConfiguration,
  webhookPeer,
} from "./webhooks.ts";

/** The default size of the buffer that holds a bridge's outgoing messages while it is disconnected. */
const DEFAULT_KEEP_BYTES = 16 * 1024 * 1024;

export interface BridgeConfiguration extends Fields<"bridges.*"> {
  readonly name: string;
  /** The address to dial. In the loaded configuration it is the first of `peers`. */
  readonly peer: PeerAddress;
  readonly peers: readonly PeerAddress[];
  /** Set if the peer is an HTTP URL. */
  readonly webhook: WebhookConfiguration | undefined;
  /** The client id at the peer. A webhook has none, and its name stands in for it. */
  readonly clientId: string;
  /**
   * The MQTT version for connecting to the remote broker: 4 is MQTT 3.1.1 and 5 is MQTT 5. If
   * undefined, the bridge tries MQTT 5, and falls back to 3.1.1 if that is rejected.
   */
  readonly level: 4 | 5 | undefined;
  readonly maxQos: 1 | 2;
  /**
   * The local topic that shows whether the bridge is connected, or undefined if there is no such
   * topic.
   */
  readonly notificationTopic: string | undefined;
  /**
   * The rules that say which topics the bridge forwards, in the order of the configuration file. A
   * filter such as `a/{b,c}` gives one rule for each alternative.
   */
  readonly rules: readonly BridgeRule[];
}

export interface BridgeRule {
  readonly direction: "in" | "out" | "both";
  readonly filter: string;
  /**
   * The template that rewrites a message's topic when the bridge forwards it. A rule that forwards
   * in both directions has no template.
   */
  readonly topic: string | undefined;
  /** True if the rule also forwards the messages that other bridges of this broker received. */
  readonly relay: boolean;
  /** If it is not set, a refill reaches only the peer's `append` channels and tables. */
  readonly resendLost?: boolean;
  /**
   * If set, the rule works like a subscription at this QoS: messages at QoS 0 never wait for the
   * link, and the retained values are exchanged at each connect instead.
   */
  readonly maxQos?: 0 | 1 | 2;
  /**
   * Undefined if the rule has no buffer. The buffer uses the same storage as the sessions. A
   * message is not buffered if it is already stored in a channel.
   */
  readonly keep: {
    readonly store: string;
    readonly bytes: number;
    /**
     * True if the `keep` setting is written in the configuration file.
     *
     * If false, the rule uses the default buffer, which has an age limit, takes few QoS 0 messages,
     * and yields when storage is full.
     */
    readonly written: boolean;
  } | undefined;
}

export function resolveBridge(bridge: Block): BridgeConfiguration {
  const version = bridge.text("protocol_version");
  const fields = fieldsOf(bridge, "bridges.*");
  const webhook = isWebhookUrl(bridge.text("peer")) ? resolveWebhook(bridge) : undefined;
  const peers = bridge.texts("peer").map(webhook === undefined ? parsePeer : webhookPeer);
  const clientId = bridge.text("client_id") ?? bridge.name;
  return {
    ...fields,
    // One batch leaves while the position after the previous batch is being stored.
    receiveMaximum: Math.max(fields.receiveMaximum, 2 * (webhook?.batchRecords ?? 0)),
    name: bridge.name,
    peer: peers[0],
    peers,
    webhook,
    clientId,
    level: version === "auto" ? undefined : version === "5" ? 5 : 4,
    maxQos: bridge.number("max_qos") === 1 ? 1 : 2,
    notificationTopic: notificationTopicOf(bridge, clientId),
    rules: bridge.list("topics").flatMap((row) => resolveRules(bridge, row)),
  };
}

function notificationTopicOf(bridge: Block, clientId: string): string | undefined {
  const written = bridge.text("notification_topic");
  if (written !== undefined) return written === "none" ? undefined : written;
  // A topic name must not contain a wildcard, but a client id may.
  return `$SYS/broker/connection/${clientId.replace(/[+#]/g, "_")}/state`;
}

function resolveRules(bridge: Block, row: Block): BridgeRule[] {
  const direction = row.text("direction") as BridgeRule["direction"];
  const block = [row, bridge].find(({ settings }) => settings.has("keep"));
  const bytes = block === undefined ? DEFAULT_KEEP_BYTES : block.number("keep");
  const maxQos = row.number("max_qos") as BridgeRule["maxQos"];
  const resendLost = row.flag("resend_lost");
  return (expandBraces(row.text("filter")!) as string[]).map((filter) => ({
    direction,
    filter,
    topic: row.text("topic"),
    relay: row.flag("relay") === true,
    ...resendLost !== undefined && { resendLost },
    ...maxQos !== undefined && { maxQos },
    keep: direction === "in" || bytes === undefined || maxQos === 0
      ? undefined
      : { store: keptStore(bridge.name, filter), bytes, written: block !== undefined },
  }));
}

/**
 * Returns the name under which a bridge rule stores its unsent messages. The name depends only on
 * the bridge and the topic filter. The messages therefore survive other changes to the rule.
 */
export function keptStore(bridge: string, filter: string): string {
  return `$bridge/${bridge}/${createHash("sha256").update(filter).digest("hex").slice(0, 12)}`;
}

/** Reverses `keptStore`. Returns undefined if the store is no bridge's buffer. */
export function bridgeOfStore(store: string): string | undefined {
  return /^\$bridge\/(.+)\/[0-9a-f]{12}$/.exec(store)?.[1];
}
