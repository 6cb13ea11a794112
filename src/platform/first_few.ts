import { bisect } from "./collections/bisect.ts";

/** Keeps only the smallest items of all that are added, up to a fixed number. */
export class FirstFew<T> {
  readonly #kept: T[] = [];

  /** `most` is at least 1. */
  constructor(
    private readonly most: number,
    private readonly compare: (a: T, b: T) => number,
  ) {}

  add(item: T): void {
    const kept = this.#kept;
    if (kept.length === this.most) {
      if (this.compare(item, kept[kept.length - 1]) >= 0) return;
      kept.pop();
    }
    const at = bisect(0, kept.length, (i) => this.compare(kept[i], item) <= 0);
    kept.splice(at, 0, item);
  }

  /** In sort order. Equal items are in insertion order. */
  values(): readonly T[] {
    return this.#kept;
  }
}
