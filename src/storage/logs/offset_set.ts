import { bisect } from "../../platform/collections/bisect.ts";
import type { Offset } from "../record.ts";
import type { OffsetRanges } from "./offset_ranges.ts";

/** A set of offsets that changes in place, so that adding or finding one does not walk all ranges. */
export class OffsetSet {
  #ranges: (readonly [from: Offset, to: Offset])[] = [];

  /** The next change alters this list. */
  get ranges(): OffsetRanges {
    return this.#ranges;
  }

  has(offset: Offset): boolean {
    return (this.#ranges[this.#firstEndingAfter(offset)]?.[0] ?? Infinity) <= offset;
  }

  /** `to` is exclusive. */
  add(from: Offset, to: Offset): void {
    const ranges = this.#ranges;
    const first = this.#firstEndingAfter(from - 1);
    let end = first;
    for (; end < ranges.length && ranges[end][0] <= to; end++) {
      from = Math.min(from, ranges[end][0]);
      to = Math.max(to, ranges[end][1]);
    }
    ranges.splice(first, end - first, [from, to]);
  }

  /** Forgets the ranges that lie wholly below `offset`. */
  forgetBelow(offset: Offset): void {
    this.#ranges.splice(0, this.#firstEndingAfter(offset));
  }

  #firstEndingAfter(offset: Offset): number {
    return bisect(0, this.#ranges.length, (i) => this.#ranges[i][1] <= offset);
  }
}
