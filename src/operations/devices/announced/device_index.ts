/** Finds the announced devices of a topic. */
import type { Steps } from "../../../platform/async/steps.ts";
import { filterFault } from "../../../topics/filter.ts";
import { isGeneric, isSerial } from "../levels.ts";
import type { AnnouncedDevice } from "./joining.ts";

/** Each topic is looked up once for each way in which the filters have their wildcards. */
const MOST_SHAPES = 16;

/**
 * Returns false for a filter that would take the topics of other devices. A `+` may stand for the
 * gateway that has heard a device, which the later levels then name.
 */
export function isOwnFilter(filter: string): boolean {
  if (!/[+#]|^\$/.test(filter)) return true;
  const levels = filter.split("/");
  const naming = levels.slice(levels.lastIndexOf("+") + 1).filter((level) => !isGeneric(level));
  return !/#|^\$/.test(filter) && filterFault(filter) === undefined &&
    (naming.length > 1 || naming.some(isSerial));
}

export class DeviceIndex {
  readonly #byFilter = new Map<string, AnnouncedDevice[]>();
  /** For each level, whether it is `+`. */
  readonly #shapes = new Map<string, readonly boolean[]>();

  /** @param unlisted the devices that have nothing but unread values */
  constructor(
    readonly devices: readonly AnnouncedDevice[] = [],
    readonly unlisted: readonly AnnouncedDevice[] = [],
  ) {}

  static *of(all: readonly AnnouncedDevice[]): Steps<DeviceIndex> {
    const devices = all.filter(({ topics }) => topics.length > 0);
    const index = new DeviceIndex(devices, all.filter(({ topics }) => topics.length === 0));
    for (const device of devices) {
      for (const filter of device.topics.filter(isOwnFilter)) {
        index.#byFilter.getOrInsert(filter, []).push(device);
        if (!filter.includes("+") || index.#shapes.size === MOST_SHAPES) continue;
        const shape = filter.split("/").map((level) => level === "+");
        index.#shapes.set(`${shape}`, shape);
      }
      yield;
    }
    return index;
  }

  /** Returns the topic if that is announced, or else an announced filter that matches it. */
  filterOf(topic: string): string | undefined {
    if (this.#byFilter.has(topic)) return topic;
    if (this.#shapes.size === 0) return undefined;
    const levels = topic.split("/");
    return this.#shapes.values().filter(({ length }) => length === levels.length)
      .map((shape) => levels.map((level, i) => shape[i] ? "+" : level).join("/"))
      .find((filter) => this.#byFilter.has(filter));
  }

  devicesOf(topic: string): readonly AnnouncedDevice[] {
    return this.#byFilter.get(this.filterOf(topic) ?? "") ?? [];
  }
}
