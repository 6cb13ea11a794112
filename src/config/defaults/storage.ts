/**
 * Fills in defaults for the storage settings that a configuration omits, and applies the flag
 * `--data`.
 */
import { basename } from "node:path/posix";
import type { MapNode } from "../yaml/document.ts";
import { fill, lookUp, mappings, outsideFile, put, scalar, section, textAt } from "./draft.ts";
import { absolutePath, type Overrides } from "./overrides.ts";
import { DEFAULT_DATA_FOLDER, DEFAULT_PROVIDER_NAME } from "../table/storage.ts";

/**
 * The default if `file_path` is not configured. Such a broker usually runs on a small gateway,
 * where small pages reduce the wear on the SD card.
 */
export const GATEWAY_PAGE_SIZE = "512";

/** The places in which a broker may have kept its data before its file or its flags changed. */
export interface FormerPlaces {
  /** The data folders that `--data` and `SAGUIN_DATA` name, and the default. The first is in force. */
  readonly folders: readonly string[];
  /** The values of `file_path` and `snapshot_dir` in the file. A flag or a variable may replace them. */
  readonly written: readonly string[];
}

/** Call it before variables and flags are written into `root`. */
export function formerPlaces(root: MapNode, { data, variables }: Overrides): FormerPlaces {
  const given = [data, variables.SAGUIN_DATA].filter((folder) => folder !== undefined);
  return {
    folders: [
      ...given.map((folder) => absolutePath(folder, outsideFile("--data"))),
      absolutePath(DEFAULT_DATA_FOLDER, root.place),
    ],
    written: mappings(lookUp(root, "broker", "storage", "providers"))
      .flatMap(({ entries }) => entries)
      .flatMap(({ value }) => [lookUp(value, "file_path"), lookUp(value, "snapshot_dir")])
      .flatMap((node) => node?.form === "scalar" ? absolutePath(node.text, node.place) : []),
  };
}

/** Returns the name of a provider's database or snapshot folder inside the data folder. */
export function defaultLocation(provider: string, type: "sqlite" | "memory"): string {
  const stem = provider === DEFAULT_PROVIDER_NAME ? "saguin" : encodeURIComponent(provider);
  return type === "sqlite" ? `${stem}.db` : `${stem}-snapshots`;
}

export function completeStorage(root: MapNode, { data, variables }: Overrides): void {
  const storage = section(root, "broker", "storage");
  if (storage === undefined) return;
  const given = data ?? variables.SAGUIN_DATA;
  const place = given === undefined
    ? root.place
    : outsideFile(data === undefined ? "SAGUIN_DATA" : "--data");
  const inFolder = (name: string) =>
    scalar(
      `${absolutePath(given ?? DEFAULT_DATA_FOLDER, place).replace(/\/+$/, "")}/${name}`,
      place,
    );

  if (lookUp(storage, "providers") === undefined) {
    section(storage, "providers", textAt(storage, "default") ?? DEFAULT_PROVIDER_NAME);
  }
  const names: string[] = [];
  for (const group of mappings(lookUp(storage, "providers"))) {
    for (const { key: name } of [...group.entries]) {
      names.push(name);
      const provider = section(group, name);
      if (provider === undefined) continue;
      fill(provider, "type", typeByKeys(provider));
      const type = textAt(provider, "type");
      if (type !== "sqlite" && type !== "memory") continue;
      const key = type === "sqlite" ? "file_path" : "snapshot_dir";
      const written = textAt(provider, key);
      if (lookUp(provider, key) === undefined) {
        put(provider, key, inFolder(defaultLocation(name, type)));
        if (type === "sqlite") fill(provider, "page_size", GATEWAY_PAGE_SIZE);
      } else if (data !== undefined && written && !(type === "memory" && written === "none")) {
        put(provider, key, inFolder(basename(written)));
      }
    }
  }
  // The order of several providers must not decide where data goes, so the first is not chosen.
  const chosen = names.length === 1 ? names[0] : names.find((it) => it === DEFAULT_PROVIDER_NAME);
  if (chosen !== undefined) fill(storage, "default", chosen);
}

function typeByKeys(provider: MapNode): string {
  if (lookUp(provider, "url") !== undefined) return "postgresql";
  return lookUp(provider, "snapshot_dir") === undefined ? "sqlite" : "memory";
}
