import { type Holdings, ownerKey, type OwnerKind } from "./holders.ts";

/** If all listed owners together hold less than this share of the counted memory, none is chosen. */
const LEAST_SHARE_OF_OWNERS = 0.1;

/**
 * A whole holder is chosen if this many of its owners of modest size are chosen. The memory then grows through new
 * owners, such as ever new client ids, which would all be admitted one by one.
 */
const MANY_OWNERS = 16;

/** The owners and holders that use the most memory. The broker slows and refuses their work first. */
export class LargestUsers {
  readonly #owners = new Set<string>();
  readonly #holders = new Set<string>();

  /**
   * Chooses owners, largest first, until they hold `share` of the counted memory. If the listed
   * owners do not hold that much, whole holders with many small owners are chosen too.
   * @param leastBytes the size below which a group is too small to explain a shortage
   */
  constructor({ owners, small }: Holdings, share: number, leastBytes: number) {
    const ofOwners = owners.reduce((sum, { bytes }) => sum + bytes, 0);
    const total = small.values().reduce((sum, bytes) => sum + bytes, ofOwners);
    let missing = share * total;
    if (ofOwners >= leastBytes && (share >= 1 || ofOwners >= LEAST_SHARE_OF_OWNERS * total)) {
      const modest = new Map<string, number>();
      for (const { kind, name, bytes, holder } of owners) {
        // Owners of similar size are treated alike, or they would take turns to grow.
        if (missing <= 0 && bytes < owners[0].bytes / 2) break;
        this.#owners.add(ownerKey(kind, name));
        missing -= bytes;
        if (bytes < leastBytes) modest.set(holder, (modest.get(holder) ?? 0) + 1);
      }
      for (const [holder, count] of modest) if (count >= MANY_OWNERS) this.#holders.add(holder);
    }
    for (const [holder, bytes] of [...small].sort((a, b) => b[1] - a[1])) {
      if (missing <= 0 || bytes < leastBytes) break;
      this.#holders.add(holder);
      missing -= bytes;
    }
  }

  /** Returns whether the owner was chosen, or the holder with all its owners. */
  include(holder: string, kind: OwnerKind, name: string): boolean {
    return this.#holders.has(holder) || this.#owners.has(ownerKey(kind, name));
  }
}
