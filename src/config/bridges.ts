/** Bridges as the broker receives them. */
import { createHash } from "node:crypto";
import { expandBraces } from "../topics/braces.ts";
import { type Fields, fieldsOf } from "./fields.ts";
import { parsePeer, type PeerAddress } from "./peer.ts";
import type { Block } from "./settings.ts";

/** The store in which bridges keep their notes, in every provider. */
export const BRIDGE_NOTES = "$saguin/bridges";

export interface BridgeConfiguration extends Fields<"bridges.*"> {
  readonly name: string;
  readonly peer: PeerAddress;
  /** Undefined: MQTT 5, and 3.1.1 where the peer says that it has nothing newer. */
  readonly level: 4 | 5 | undefined;
  readonly maxQos: 1 | 2;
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
    ...fieldsOf(bridge, "bridges.*"),
    name: bridge.name,
    peer: parsePeer(bridge.text("peer")!),
    level: version === "auto" ? undefined : version === "5" ? 5 : 4,
    maxQos: bridge.number("max_qos") === 1 ? 1 : 2,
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
