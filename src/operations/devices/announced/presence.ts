/** Replaces the guesses about a line's status topics with what its devices have announced. */
import { SHORTEST_SILENCE_MS, soundsLikePresence } from "../../topics/measurements.ts";
import { isOnlyStatus, isStatus, type MessageTraits, statusIn } from "../message.ts";
import type { DeviceSource } from "../source.ts";
import type { DeviceIndex } from "./device_index.ts";
import type { AnnouncedDevice } from "./joining.ts";
import { isNumeric, isOfBattery, isOnline } from "./meaning.ts";

function changed(source: DeviceSource, traits: MessageTraits, expireMs?: number): DeviceSource {
  const { topic, named, atMs, repeatedMs, signs } = source;
  const silentAfterMs = expireMs ? Math.max(expireMs, SHORTEST_SILENCE_MS) : source.silentAfterMs;
  const values = () => source.values();
  return { topic, named, atMs, repeatedMs, signs, traits, silentAfterMs, values };
}

/** A binary sensor expires so that it falls back to off, which says nothing of its device. */
export const expiringValues = ({ values }: AnnouncedDevice) =>
  values.filter((value) => value.expireMs !== undefined && isNumeric(value));

/** Returns the sources whose statuses have spoken, each with what counts for the whole device. */
function verdicts({ availability }: AnnouncedDevice, sources: readonly DeviceSource[]) {
  const said = sources.flatMap((source) => {
    const status = availability?.statuses.find(({ topic }) => topic === source.topic);
    const raw = status && source.values().find(({ field }) => field === status.field)?.value;
    const isUp = raw === undefined || raw === null ? undefined : isOnline(status!, raw);
    return isUp === undefined ? [] : { source, isUp };
  }).sort((a, b) => a.source.atMs! - b.source.atMs!);
  const isUp = availability?.mode === "latest"
    ? said.at(-1)?.isUp
    : said[availability?.mode === "any" ? "some" : "every"](({ isUp }) => isUp);
  return new Map(said.map((each) => [each.source, each.isUp === isUp ? isUp : undefined]));
}

/** Some devices announce their status topic only as a value. A charger's `status` is not that. */
function isAnnouncedWill({ values }: AnnouncedDevice, source: DeviceSource): boolean {
  const { topic, traits } = source;
  return isStatus(traits) && soundsLikePresence(topic.slice(topic.lastIndexOf("/") + 1)) &&
    (values.some((value) => value.topic === topic && value.class === "connectivity") ||
      /^(on|off)line$/i.test(`${statusIn(source.values())?.value}`));
}

export function withAnnouncedTraits(
  device: AnnouncedDevice,
  sources: readonly DeviceSource[],
  index: DeviceIndex,
): DeviceSource[] {
  const spoken = verdicts(device, sources);
  const expiring = new Map(expiringValues(device).map(({ topic, expireMs }) => [topic, expireMs]));
  const withValues = new Set(device.values.map(({ topic }) => topic));
  // A sensor with a battery and an expiry leaves its Will after each report.
  const sleeps = device.sleeps || expiring.size > 0 && device.values.some(isOfBattery);
  const mayGuess = spoken.size === 0 && !sleeps;
  return sources.flatMap((source) => {
    const filter = index.filterOf(source.topic)!;
    const hasValues = withValues.has(filter);
    const isUp = mayGuess && hasValues && isAnnouncedWill(device, source)
      ? source.traits.form === "online"
      : spoken.get(source);
    if (isUp !== undefined) {
      const keys = hasValues && isUp ? "" : undefined;
      return changed(source, { form: isUp ? "online" : "offline", keys }, expiring.get(filter));
    }
    if (hasValues) return changed(source, { form: "keys" }, expiring.get(filter));
    // A status that is overruled is no reading either.
    if (spoken.has(source)) return [];
    if (mayGuess || !isStatus(source.traits)) return source;
    return isOnlyStatus(source.traits) ? [] : changed(source, { form: "keys" });
  });
}
