/** The resolved configuration of bridges. */
import { createHash } from "node:crypto";
import { expandBraces } from "../topics/braces.ts";
import { type Fields, fieldsOf } from "./fields.ts";
import { parsePeer, type PeerAddress } from "./peer.ts";
import type { Block } from "./settings.ts";

/** The name of the store in which bridges keep their own state. Each provider has one. */
export const BRIDGE_NOTES = "$saguin/bridges";

export interface BridgeConfiguration extends Fields<"bridges.*"> {
  readonly name: string;
  readonly peer: PeerAddress;
  /**
   * The MQTT protocol level. If it is undefined, the bridge tries MQTT 5 and falls back to 3.1.1
   * when the peer rejects that version.
   */
  readonly level: 4 | 5 | undefined;
  readonly maxQos: 1 | 2;
  /**
   * The topic rules in the order of the file. A filter with braces gives one rule for each
   * alternative.
   */
  readonly rules: readonly BridgeRule[];
}

export interface BridgeRule {
  readonly direction: "in" | "out" | "both";
  readonly filter: string;
  /** The template for the topic at the destination. It is undefined for the direction `both`. */
  readonly topic: string | undefined;
  /**
   * The name and size limit of the store that buffers broadcast messages for the peer. The store is
   * in the sessions' provider. Undefined means that these messages are not buffered.
   */
  readonly keep: { readonly store: string; readonly bytes: number } | undefined;
}

/** Resolves the settings of a bridge, which must have passed validation. */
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

/**
 * Returns the name of a rule's buffer store. The topic template is not part of the name, so
 * buffered messages survive a change of the template.
 */
function keptStore(bridge: string, filter: string): string {
  return `$bridge/${bridge}/${createHash("sha256").update(filter).digest("hex").slice(0, 12)}`;
}
