/** One line of the list: the sources of a device, and the state that follows from them. */
import type { FiringAlert } from "../../alerts/alerts.ts";
import type { DeviceEntry } from "../../config/resolve/devices.ts";
import { sparkplugSender } from "../../ingest/facts/sender.ts";
import type { AnnouncedDevice } from "./announced/joining.ts";
import type { AnnouncedLine } from "./announced/line_values.ts";
import type { Battery } from "./battery.ts";
import { isOnlyStatus } from "./message.ts";
import type { DeviceSource } from "./source.ts";

/** A reading that comes so long after `offline` shows that the device has come back without a word. */
const OUTLIVED_MS = 60_000;

type Death = "offline" | "silent";

const latestOf = (sources: readonly DeviceSource[]) =>
  sources.reduce((latest, { atMs = -Infinity }) => Math.max(latest, atMs), -Infinity);

function isAfter(a: DeviceSource, b: DeviceSource): boolean {
  // A row and a message have only their times in common.
  if (a.order?.length !== b.order?.length) return a.atMs! > b.atMs!;
  const place = a.order?.findIndex((each, i) => each !== b.order![i]) ?? -1;
  return place >= 0 && a.order![place] > b.order![place];
}

export class DeviceLine {
  sources: DeviceSource[] = [];
  readonly alerts: FiringAlert[] = [];
  entry: DeviceEntry | undefined;
  announced: AnnouncedLine | undefined;
  /** The announced devices that it stands for. */
  readonly devices: AnnouncedDevice[] = [];
  name = "";
  dead: Death | null = null;
  /** When a dead device went offline, or sent its last reading. */
  diedMs: number | undefined;
  hasHazard = false;
  battery: Battery = { percent: null, isLow: false };
  /** When its last reading came, or else its status. */
  heardMs = -Infinity;

  /** @param path the parts of its name */
  constructor(readonly id: string, readonly path: readonly string[]) {}

  get state(): "firing" | Death | "ok" | "unknown" {
    if (this.alerts.length > 0) return "firing";
    return this.dead ?? (this.heardMs > -Infinity ? "ok" : "unknown");
  }

  /** The worst lines have the lowest ranks. */
  get rank(): number {
    const { alerts, dead, battery, state } = this;
    return [
      alerts.some(({ muted_until }) => !muted_until),
      dead === "offline",
      dead === "silent",
      state === "firing",
      this.hasHazard,
      battery.isLow,
      state === "unknown",
      true,
    ].indexOf(true);
  }

  /** @param sourceOf finds the topic of a Sparkplug node's death, which is another line's */
  judge(nowMs: number, sourceOf: (topic: string) => DeviceSource | undefined): void {
    const deaths = new Set(
      this.sources.flatMap(({ topic }) => sparkplugSender(topic)?.deaths ?? []),
    );
    const readings = this.sources.filter((each) =>
      !isOnlyStatus(each.traits) && !deaths.has(each.topic)
    );
    const readMs = latestOf(readings);
    const online = this.sources.filter(({ traits }) => traits.form === "online");
    const offlineMs = latestOf(this.sources.filter(({ traits }) => traits.form === "offline"));
    this.heardMs = readMs > -Infinity ? readMs : latestOf(online);
    const death = deaths.values().map(sourceOf).find((death) =>
      death?.order && !death.isOutdated &&
      readings.every((each) => !each.order || each.isOutdated || isAfter(death, each))
    );
    // What keeps an `availability` always says when its device is back, and may repeat old readings.
    const isKept = this.sources.some(({ topic }) => topic.endsWith("/availability"));
    const isOffline = offlineMs > Math.max(isKept ? 0 : readMs - OUTLIVED_MS, latestOf(online));
    // A topic that the device gave up long before its last message says nothing of its habits.
    const isSilent = readings.some(({ atMs, silentAfterMs = Infinity }) =>
      nowMs - readMs > silentAfterMs && readMs - atMs! <= silentAfterMs
    );
    this.dead = death || isOffline ? "offline" : isSilent ? "silent" : null;
    this.diedMs = death?.atMs ?? (isOffline ? offlineMs : isSilent ? readMs : undefined);
  }
}
