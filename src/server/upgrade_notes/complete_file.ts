/** Up to 0.9.0, a file that wrote out its storage and its addresses had other defaults. */
import { lookUp, mappings, textAt } from "../../config/defaults/draft.ts";
import { type DocumentNode, readDocument } from "../../config/yaml/document.ts";
import { Findings } from "../../config/yaml/finding.ts";
import type { UpgradeSite } from "./note.ts";

const STORAGE_KEYS = [
  "default",
  "default_retention_period",
  "default_retention_bytes",
  "providers",
];

const LOCATIONS: Readonly<Record<string, string>> = { sqlite: "file_path", memory: "snapshot_dir" };

/** Returns true if 0.9.0 took the site's main file for "complete". */
export function wasComplete({ configuration: { file }, settings }: UpgradeSite): boolean {
  const bytes = settings.sources.get(file);
  const broker = bytes && lookUp(readDocument(bytes, file, new Findings()), "broker");
  const storage = lookUp(broker, "storage");
  return lookUp(broker, "id") !== undefined &&
    STORAGE_KEYS.every((key) => lookUp(storage, key) !== undefined) &&
    mappings(lookUp(storage, "providers"))
      .every(({ entries }) => entries.every(({ value }) => hasLocation(value))) &&
    ["mqtt", "amqp", "http", "operations"].every((service) => hasAddresses(broker, service));
}

function hasLocation(provider: DocumentNode): boolean {
  const type = textAt(provider, "type");
  return type !== undefined &&
    (!Object.hasOwn(LOCATIONS, type) || lookUp(provider, LOCATIONS[type]) !== undefined);
}

function hasAddresses(broker: DocumentNode | undefined, service: string): boolean {
  if (lookUp(broker, service) === undefined) return true;
  const listen = lookUp(broker, service, "listen");
  if (listen?.form !== "map" || listen.entries.length === 0) return service === "mqtt";
  return ["tcp", "ws"].every((kind) =>
    lookUp(listen, kind)?.form !== "empty" &&
    mappings(lookUp(listen, kind)).every((listener) => lookUp(listener, "address") !== undefined)
  );
}
