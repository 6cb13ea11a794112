/** Bridges as the broker receives them. */
import { createHash } from "node:crypto";
import { expandBraces } from "../topics/braces.ts";
import { parsePeer, type PeerAddress } from "./peer.ts";
import type { Block } from "./settings.ts";

/** The store in which bridges keep their notes, in every provider. */
export const BRIDGE_NOTES = "$saguin/bridges";

export interface BridgeConfiguration {
  readonly name: string;
  readonly peer: PeerAddress;
  readonly clientId: string;
  readonly user: string | undefined;
  readonly passwordFile: string | undefined;
  readonly localUser: string | undefined;
  readonly caFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
  /** Undefined: MQTT 5, and 3.1.1 where the peer says that it has nothing newer. */
  readonly level: 4 | 5 | undefined;
  readonly maxQos: 1 | 2;
  readonly sessionExpiryMs: number;
  readonly keepAliveMs: number;
  readonly connectTimeoutMs: number;
  readonly retryMinMs: number;
  readonly retryMaxMs: number;
  readonly receiveMaximum: number;
  readonly inflightPerTopic: number;
  readonly ackIntervalMs: number;
  readonly statusTopic: string | undefined;
  /** In the order of the file, one for each spelling of braces. */
  readonly rules: readonly BridgeRule[];
}

export interface BridgeRule {
  readonly direction: "in" | "out" | "both";
  readonly filter: string;
  /** Undefined for `both`. */
  readonly topic: string | undefined;
  /** Where broadcasts wait, in the provider of the sessions; undefined: they do not. */
  readonly keep: { readonly store: string; readonly bytes: number } | undefined;
}

/** @param bridge of a load that ended without a finding */
export function resolveBridge(bridge: Block): BridgeConfiguration {
  const version = bridge.text("protocol_version");
  return {
    name: bridge.name,
    peer: parsePeer(bridge.text("peer")!),
    clientId: bridge.text("client_id")!,
    user: bridge.text("user"),
    passwordFile: bridge.text("password_file"),
    localUser: bridge.text("local_user"),
    caFile: bridge.text("ca_file"),
    certFile: bridge.text("cert_file"),
    keyFile: bridge.text("key_file"),
    level: version === "auto" ? undefined : version === "5" ? 5 : 4,
    maxQos: bridge.number("max_qos") === 1 ? 1 : 2,
    sessionExpiryMs: bridge.number("session_expiry")!,
    keepAliveMs: bridge.number("keep_alive")!,
    connectTimeoutMs: bridge.number("connect_timeout")!,
    retryMinMs: bridge.number("retry_min")!,
    retryMaxMs: bridge.number("retry_max")!,
    receiveMaximum: bridge.number("receive_maximum")!,
    inflightPerTopic: bridge.number("inflight_per_topic")!,
    ackIntervalMs: bridge.number("ack_interval")!,
    statusTopic: bridge.text("status_topic"),
    rules: bridge.list("topics").flatMap((row) => resolveRules(bridge, row)),
  };
}

function resolveRules(bridge: Block, row: Block): BridgeRule[] {
  const direction = row.text("direction") as BridgeRule["direction"];
  const bytes = (row.settings.has("keep") ? row : bridge).number("keep");
  return (expandBraces(row.text("filter")!) as string[]).map((filter) => ({
    direction,
    filter,
    topic: row.text("topic"),
    keep: direction === "in" || bytes === undefined
      ? undefined
      : { store: keptStore(bridge.name, filter), bytes },
  }));
}

/** The template is no part of the name, so what waits outlives its correction. */
function keptStore(bridge: string, filter: string): string {
  return `$bridge/${bridge}/${createHash("sha256").update(filter).digest("hex").slice(0, 12)}`;
}
