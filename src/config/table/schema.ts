/**
 * Joins the definitions of all configuration keys into one schema. The manual and `--check-config
 * --output` show the keys in this order.
 */
import { ALERT_KEYS } from "./alerts.ts";
import { AUTH_KEYS } from "./auth.ts";
import { BRIDGE_KEYS } from "./bridges.ts";
import { CHANNEL_KEYS } from "./channels.ts";
import { DEVICE_KEYS } from "./devices.ts";
import { HTTP_KEYS } from "./http.ts";
import { LISTENER_KEYS } from "./listeners.ts";
import { AMQP_KEYS } from "./amqp.ts";
import { INGEST_KEYS } from "./ingest.ts";
import type { Key } from "./key.ts";
import { LIMIT_KEYS } from "./limits.ts";
import { PRESENCE_KEYS } from "./presence.ts";
import { PROCESS_KEYS } from "./process.ts";
import { STORAGE_KEYS } from "./storage.ts";
import { VALUE_KEYS } from "./values.ts";

const ROWS = [
  ...PROCESS_KEYS,
  ...LISTENER_KEYS,
  ...AUTH_KEYS,
  ...HTTP_KEYS,
  ...STORAGE_KEYS,
  ...PRESENCE_KEYS,
  ...LIMIT_KEYS,
  ...CHANNEL_KEYS,
  ...BRIDGE_KEYS,
  ...AMQP_KEYS,
  ...INGEST_KEYS,
  ...VALUE_KEYS,
  ...DEVICE_KEYS,
  ...ALERT_KEYS,
] as const;

/** The union of the definitions of all configuration keys. */
export type KeyRow = (typeof ROWS)[number];

export const SCHEMA: readonly Key[] = ROWS;

export interface SchemaNode {
  /** Undefined for the root, and for a `*` node, which stands for a name that the user chooses. */
  readonly key: Key | undefined;
  readonly path: string;
  readonly children: ReadonlyMap<string, SchemaNode>;
}

interface GrowingNode extends SchemaNode {
  key: Key | undefined;
  readonly children: Map<string, GrowingNode>;
}

function grow(keys: readonly Key[]): SchemaNode {
  const root: GrowingNode = { key: undefined, path: "", children: new Map() };
  for (const key of keys) {
    let node = root;
    for (const segment of key.path.split(".")) {
      let child = node.children.get(segment);
      if (child === undefined) {
        const path = node.path === "" ? segment : `${node.path}.${segment}`;
        child = { key: undefined, path, children: new Map() };
        node.children.set(segment, child);
      }
      node = child;
    }
    if (node.key !== undefined) throw new TypeError(`${key.path} stands twice in the table`);
    node.key = key;
  }
  return root;
}

export const SCHEMA_ROOT: SchemaNode = grow(SCHEMA);

export function schemaAt(path: string): SchemaNode {
  return path.split(".").reduce((node, segment) => {
    const child = node.children.get(segment);
    if (child === undefined) throw new TypeError(`${path} is not in the table`);
    return child;
  }, SCHEMA_ROOT);
}
