import { matches } from "../../topics/filter.ts";
import type { Block, Settings } from "../settings.ts";

/** An entry of `devices`, which overrules the guess about one line of the list of devices. */
export interface DeviceEntry {
  readonly id: string;
  readonly name?: string;
  readonly hidden: boolean;
  /** The filters whose topics belong to this line. */
  readonly topics: readonly string[];
}

/** Returns undefined only for an entry that validation refuses. */
export function idOfDevice(entry: Block): string | undefined {
  return entry.text("id") ?? entry.text("name");
}

const resolved = new WeakMap<Settings, readonly DeviceEntry[]>();

/**
 * Returns one entry for each id, and the same array for the same settings. Those of the main file
 * come first, and win over those of the page's file.
 */
export function devicesOf(settings: Settings): readonly DeviceEntry[] {
  return resolved.getOrInsertComputed(
    settings,
    () =>
      [...Map.groupBy(settings.list("devices"), idOfDevice).values()]
        .map(([first]) => resolveDevice(first)),
  );
}

function resolveDevice(entry: Block): DeviceEntry {
  const name = entry.text("name");
  return {
    id: idOfDevice(entry)!,
    ...name !== undefined && { name },
    hidden: entry.flag("hidden") === true,
    topics: entry.texts("topics"),
  };
}

/** Finds the entry whose `topics` have a topic. An exact one wins, and then the first. */
export function claimsOf(
  entries: readonly DeviceEntry[],
): (topic: string) => DeviceEntry | undefined {
  const all = entries.flatMap((entry) => entry.topics.map((filter) => [filter, entry] as const));
  const exact = new Map(all.toReversed());
  const wild = all.filter(([filter]) => /[+#]/.test(filter));
  return (topic) => exact.get(topic) ?? wild.find(([filter]) => matches(filter, topic))?.[1];
}
