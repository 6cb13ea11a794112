import { type Holdings, ownerKey, type OwnerKind } from "./holders.ts";

/**
 * When memory is low, the broker throttles the clients and queues that use the most memory. It does
 * so only if those listed in `Holdings.owners` together hold at least this fraction of the
 * estimated memory use. This condition is dropped when memory is almost full.
 */
const LEAST_SHARE_OF_OWNERS = 0.1;

/**
 * The broker throttles a whole component, such as `sessions`, once it throttles this many
 * medium-sized clients or queues in it. Otherwise a stream of new client ids could fill the memory,
 * because each one alone is small enough to be accepted.
 */
const MANY_OWNERS = 16;

/**
 * The clients, queues and parts of the broker that use the most memory. When memory is low, the
 * broker slows and refuses their work first.
 */
export class LargestUsers {
  readonly #owners = new Set<string>();
  readonly #holders = new Set<string>();

  /**
   * Selects the largest memory users. Clients, queues and other owners of memory are selected
   * first, largest first. If they are not enough, whole broker components are selected too.
   * @param share the fraction of the estimated memory use that the selection should cover
   * @param leastBytes a group of owners with fewer bytes than this is not treated as the cause of a
   *   memory shortage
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

  /**
   * Returns true if the client, queue or other owner `name` is among the largest memory users. Also
   * returns true if the broker component `holder`, such as `sessions`, is among them as a whole.
   */
  include(holder: string, kind: OwnerKind, name: string): boolean {
    return this.#holders.has(holder) || this.#owners.has(ownerKey(kind, name));
  }
}
