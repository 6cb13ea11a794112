/** Decides which line each announced device has, and which topics follow it there. */
import type { DeviceEntry } from "../../../config/resolve/devices.ts";
import type { Steps } from "../../../platform/async/steps.ts";
import { sharedDepth } from "../levels.ts";
import { isStatus } from "../message.ts";
import type { DeviceSource } from "../source.ts";
import type { DeviceIndex } from "./device_index.ts";
import type { AnnouncedDevice } from "./joining.ts";

/** The topics that the guess takes for one device. */
interface GuessedGroup {
  readonly devices: Set<AnnouncedDevice>;
  hasStatus: boolean;
}

export class Homes {
  readonly #groups = new Map<string, GuessedGroup>();
  readonly #guesses = new Map<AnnouncedDevice, Set<string>>();
  readonly #ids: ReadonlySet<string>;
  readonly #lines = new Map<AnnouncedDevice, string>();

  /** @param guessed the id that the guess gives each topic */
  constructor(
    private readonly index: DeviceIndex,
    private readonly guessed: ReadonlyMap<string, string>,
    private readonly entryOf: (topic: string) => DeviceEntry | undefined,
  ) {
    this.#ids = new Set(index.devices.map(({ id }) => id));
  }

  /** A saved device loses a topic that it has left to another, as when a name is used again. */
  #claimOf(topic: string): DeviceEntry | undefined {
    const entry = this.entryOf(topic);
    const owners = entry && this.#ids.has(entry.id) ? this.index.devicesOf(topic) : [];
    return owners.length > 0 && owners.every(({ id }) => id !== entry!.id) ? undefined : entry;
  }

  *settle(sources: readonly DeviceSource[], entries: readonly DeviceEntry[]): Steps<void> {
    if (this.index.devices.length === 0) return;
    for (const { topic, traits } of sources) {
      const id = this.guessed.get(topic);
      if (id === undefined) continue;
      const group = this.#groups.getOrInsert(id, { devices: new Set(), hasStatus: false });
      group.hasStatus ||= isStatus(traits);
      for (const device of this.index.devicesOf(topic)) {
        group.devices.add(device);
        this.#guesses.getOrInsert(device, new Set()).add(id);
      }
      yield;
    }
    const named = new Set(entries.map(({ id }) => id));
    for (const device of this.index.devices) {
      yield void this.#lines.set(device, this.#choose(device, named));
    }
  }

  /** An entry that the user wrote for the guessed line stays with the device. */
  #choose(device: AnnouncedDevice, named: ReadonlySet<string>): string {
    const { id, name, values, topics } = device;
    if (name !== undefined && named.has(id)) return id;
    const [claim, ...others] = new Set(
      (values.length > 0 ? values.map(({ topic }) => topic) : topics.slice(0, 1))
        .map((topic) => this.#claimOf(topic)),
    );
    if (claim !== undefined && others.length === 0) return claim.id;
    const guesses = [...this.#guesses.get(device) ?? []].sort();
    const isAlone = (guess: string) => this.#groups.get(guess)!.devices.size === 1;
    if (name === undefined) {
      return values.length > 0 ? guesses[0] ?? id : guesses.find(isAlone) ?? id;
    }
    // A device that has not been heard has no guess, but most are guessed to be their topic.
    const unheard = guesses.length > 0 ? [] : topics.slice(0, 1);
    return [...guesses.filter(isAlone), ...unheard].find((guess) => named.has(guess)) ?? id;
  }

  lineOf(device: AnnouncedDevice): string {
    return this.#lines.get(device)!;
  }

  /** Returns the ids of the lines that have a topic, or none if the guess decides. */
  linesOf(topic: string): string[] {
    const own = this.index.devicesOf(topic).map((device) => this.lineOf(device));
    const claim = this.#claimOf(topic)?.id;
    if (claim !== undefined && !own.includes(claim)) return [claim];
    if (own.length > 0) return [...new Set(own)];
    const id = this.guessed.get(topic);
    const group = this.#groups.get(id!);
    if (group?.devices.size !== 1) return [];
    // Single values that only share their first level may be those of other devices.
    const [device] = group.devices;
    const isAll = group.hasStatus || sharedDepth(device.topics) <= id!.split("/").length;
    return isAll ? [this.lineOf(device)] : [];
  }
}
