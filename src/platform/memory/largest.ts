import { type Holdings, ownerKey, type OwnerKind } from "./holders.ts";

/**
 * Throttling the largest owners helps little if most of the memory is spread over small ones. So
 * they are throttled only if together they use at least this fraction of the estimated memory in
 * use. When memory is almost full, the broker ignores this minimum.
 */
const LEAST_SHARE_OF_OWNERS = 0.1;

/**
 * New client ids could keep arriving, each small enough to be accepted, and together fill the
 * memory. So a holder with this many throttled owners of moderate size is throttled as a whole.
 */
const MANY_OWNERS = 16;

/** The owners and holders whose work is slowed and refused first when memory is low. */
export class LargestUsers {
  readonly #owners = new Set<string>();
  readonly #holders = new Set<string>();

  /**
   * Selects owners, largest first, until they account for `share` of the estimated memory use. If
   * they account for less, it also selects whole holders. `leastBytes` is the least that is worth
   * throttling. It applies to the owners taken together, and to each holder.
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

  get isEmpty(): boolean {
    return this.#owners.size + this.#holders.size === 0;
  }

  include(holder: string, kind: OwnerKind, name: string): boolean {
    return this.#holders.has(holder) || this.#owners.has(ownerKey(kind, name));
  }
}
