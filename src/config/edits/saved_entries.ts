/** Changes the lists `values` and `devices` of the edits file. */
import type { YAMLMap, YAMLSeq } from "yaml";
import { idOfDevice } from "../resolve/devices.ts";
import { subjectOfBlock, subjectOfEntry } from "../resolve/values.ts";
import type { Block, Settings } from "../settings.ts";
import { ChangeRefused, type DeviceKeys, keysAsJson, type SavedKeys } from "./change.ts";
import { nodeOf } from "./nodes.ts";
import { type EntryList, isSaved, savedEntries } from "./saved.ts";

/** Two entries with the same subject are about the same value or device. */
interface EntryKind {
  readonly noun: string;
  subjectOf(entry: SavedKeys): unknown;
  subjectOfBlock(entry: Block): unknown;
}

const KINDS: Readonly<Record<EntryList, EntryKind>> = {
  values: {
    noun: "value",
    subjectOf: ({ topic, field, by }) => subjectOfEntry(topic, field, by),
    subjectOfBlock,
  },
  devices: { noun: "device", subjectOf: ({ id, name }) => id ?? name, subjectOfBlock: idOfDevice },
};

export class SavedEntries {
  readonly #entries: YAMLMap[];
  readonly #kind: EntryKind;

  constructor(private readonly key: EntryList, list: YAMLSeq, private readonly settings: Settings) {
    this.#entries = list.items as YAMLMap[];
    this.#kind = KINDS[key];
  }

  #subjects(): unknown[] {
    return this.#entries.map((each) => this.#kind.subjectOf(each.toJSON()));
  }

  #placeOf(entry: SavedKeys): number {
    return this.#subjects().indexOf(this.#kind.subjectOf(entry));
  }

  has(entry: SavedKeys): boolean {
    return this.#placeOf(entry) >= 0;
  }

  /** @throws ChangeRefused if the main file has an entry with the same subject, which would win */
  checkIsFree(entry: SavedKeys): void {
    const { noun, subjectOf, subjectOfBlock } = this.#kind;
    const own = this.settings.list(this.key).find((block) =>
      !isSaved(this.settings, block) && subjectOfBlock(block) === subjectOf(entry)
    );
    if (own === undefined) return;
    throw new ChangeRefused(
      "conflict",
      `${own.place.file} describes this ${noun}; change it there`,
    );
  }

  /** @throws ChangeRefused */
  set(entry: SavedKeys): void {
    this.checkIsFree(entry);
    const place = this.#placeOf(entry);
    this.#entries[place < 0 ? this.#entries.length : place] = nodeOf(entry) as YAMLMap;
  }

  /** @throws ChangeRefused */
  remove(entry: SavedKeys): void {
    const place = this.#placeOf(entry);
    if (place < 0) {
      throw new ChangeRefused("not_found", `no description of this ${this.#kind.noun} is saved`);
    }
    this.#entries.splice(place, 1);
  }

  /** Adds the entries of a lost file. One that was saved since then stays. */
  addAll(lost: SavedEntries): void {
    const known = new Set(this.#subjects());
    const subjects = lost.#subjects();
    this.#entries.push(...lost.#entries.filter((_, i) => !known.has(subjects[i])));
  }
}

/** A key of a device with this value says nothing, so it is not written. */
function isUnset([key, value]: [string, unknown]): boolean {
  return key === "name" && value === "" || key === "hidden" && value === false ||
    key === "topics" && Array.isArray(value) && value.length === 0;
}

/**
 * Changes the given keys of a device and keeps its others. An entry that is left with its id alone
 * is removed.
 * @throws ChangeRefused
 */
export function setDevice(saved: SavedEntries, settings: Settings, change: DeviceKeys): void {
  const { id } = change;
  const old = savedEntries(settings, "devices").find((block) => idOfDevice(block) === id);
  const keys = Object.entries({ id, ...old && keysAsJson(old), ...change as SavedKeys })
    .filter((pair) => !isUnset(pair));
  saved.checkIsFree(change);
  if (keys.length > 1) saved.set(Object.fromEntries(keys));
  else if (old !== undefined) saved.remove(change);
}

/**
 * An entry that the main file overrules can be removed too.
 * @throws ChangeRefused
 */
export function removeDevice(saved: SavedEntries, device: DeviceKeys): void {
  if (!saved.has(device)) saved.checkIsFree(device);
  saved.remove(device);
}
