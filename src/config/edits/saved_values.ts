/** Changes the list `values` of the edits file. */
import type { YAMLMap, YAMLSeq } from "yaml";
import { subjectOfBlock, subjectOfEntry } from "../resolve/values.ts";
import type { Settings } from "../settings.ts";
import { ChangeRefused, type SavedKeys } from "./change.ts";
import { nodeOf } from "./nodes.ts";
import { isSaved } from "./saved.ts";

const subjectOf = ({ topic, field, by }: SavedKeys) => subjectOfEntry(topic, field, by);

export class SavedValues {
  readonly #entries: YAMLMap[];

  constructor(list: YAMLSeq, private readonly settings: Settings) {
    this.#entries = list.items as YAMLMap[];
  }

  #placeOf(entry: SavedKeys): number {
    const subject = subjectOf(entry);
    return this.#entries.findIndex((each) => subjectOf(each.toJSON()) === subject);
  }

  /** @throws ChangeRefused if the main file has an entry for the same value, which would win */
  set(entry: SavedKeys): void {
    const own = this.settings.list("values").find((block) =>
      !isSaved(this.settings, block) && subjectOfBlock(block) === subjectOf(entry)
    );
    if (own !== undefined) {
      throw new ChangeRefused(
        "conflict",
        `${own.place.file} describes this value; change it there`,
      );
    }
    const place = this.#placeOf(entry);
    this.#entries[place < 0 ? this.#entries.length : place] = nodeOf(entry) as YAMLMap;
  }

  remove(entry: SavedKeys): void {
    const place = this.#placeOf(entry);
    if (place < 0) throw new ChangeRefused("not_found", "no description of this value is saved");
    this.#entries.splice(place, 1);
  }

  /** Adds the entries of a lost file. One that was saved since then stays. */
  addAll(lost: SavedValues): void {
    const known = new Set(this.#entries.map((each) => subjectOf(each.toJSON())));
    this.#entries.push(...lost.#entries.filter((each) => !known.has(subjectOf(each.toJSON()))));
  }
}
