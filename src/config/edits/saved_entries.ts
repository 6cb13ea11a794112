/** Changes the lists `values` and `devices` of the edits file. */
import type { YAMLMap, YAMLSeq } from "yaml";
import { idOfDevice } from "../resolve/devices.ts";
import { subjectOfBlock, subjectOfEntry } from "../resolve/values.ts";
import type { Block, Settings } from "../settings.ts";
import { ChangeRefused, type DeviceKeys, keysAsJson, type SavedKeys } from "./change.ts";
import { nodeOf } from "./nodes.ts";
import { type EntryList, isSaved } from "./saved.ts";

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
  /** One for each entry. */
  readonly #subjects: unknown[];
  /** The saved entries and those of the main file, by their subjects. */
  readonly #saved = new Map<unknown, SavedKeys>();
  readonly #own = new Map<unknown, Block>();

  constructor(key: EntryList, list: YAMLSeq, settings: Settings) {
    this.#entries = list.items as YAMLMap[];
    const kind = this.#kind = KINDS[key];
    this.#subjects = this.#entries.map((each) => kind.subjectOf(each.toJSON()));
    for (const block of settings.list(key)) {
      if (isSaved(settings, block)) this.#saved.set(kind.subjectOfBlock(block), keysAsJson(block));
      else this.#own.set(kind.subjectOfBlock(block), block);
    }
  }

  #placeOf(entry: SavedKeys): number {
    return this.#subjects.indexOf(this.#kind.subjectOf(entry));
  }

  /** Returns the saved entry with the same subject. */
  get(entry: SavedKeys): SavedKeys | undefined {
    return this.#saved.get(this.#kind.subjectOf(entry));
  }

  /** @throws ChangeRefused if the main file has an entry with the same subject, which would win */
  checkIsFree(entry: SavedKeys): void {
    const { noun, subjectOf } = this.#kind;
    const own = this.#own.get(subjectOf(entry));
    if (own === undefined) return;
    throw new ChangeRefused(
      "conflict",
      `${own.place.file} describes this ${noun}; change it there`,
    );
  }

  /** @throws ChangeRefused */
  set(entry: SavedKeys): void {
    this.checkIsFree(entry);
    const subject = this.#kind.subjectOf(entry);
    const found = this.#placeOf(entry);
    const place = found < 0 ? this.#subjects.push(subject) - 1 : found;
    this.#entries[place] = nodeOf(entry) as YAMLMap;
    this.#saved.set(subject, entry);
  }

  /** @throws ChangeRefused */
  remove(entry: SavedKeys): void {
    const place = this.#placeOf(entry);
    if (place < 0) {
      throw new ChangeRefused("not_found", `no description of this ${this.#kind.noun} is saved`);
    }
    this.#entries.splice(place, 1);
    this.#saved.delete(this.#subjects.splice(place, 1)[0]);
  }

  /** Adds the entries of a lost file. One that was saved since then stays. */
  addAll(lost: SavedEntries): void {
    const known = new Set(this.#subjects);
    for (const [i, subject] of lost.#subjects.entries()) {
      if (known.has(subject)) continue;
      this.#entries.push(lost.#entries[i]);
      this.#subjects.push(subject);
    }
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
export function setDevice(saved: SavedEntries, change: DeviceKeys): void {
  const { id } = change;
  const old = saved.get(change);
  const keys = Object.entries({ id, ...old, ...change as SavedKeys })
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
  if (!saved.get(device)) saved.checkIsFree(device);
  saved.remove(device);
}
