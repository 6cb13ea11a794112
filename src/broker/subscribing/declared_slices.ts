interface SliceDeclarations {
  /** The partition count that each client declared, by client id. */
  readonly counts: Map<string, number>;
  /** True if the current disagreement between the counts has been reported. */
  reported: boolean;
}

/**
 * Records the partition count that each client declared for each filter. Clients that partition a
 * stream do not know of each other, so only this class can detect that their counts differ.
 */
export class DeclaredSlices {
  readonly #filters = new Map<string, SliceDeclarations>();

  /**
   * Records that a client declares `count` partitions for `filter`. Returns the id of another
   * client with a different count, once for each disagreement. Otherwise returns undefined.
   */
  declare(filter: string, clientId: string, count: number): string | undefined {
    let declared = this.#filters.get(filter);
    if (declared === undefined) {
      this.#filters.set(filter, declared = { counts: new Map(), reported: false });
    }
    declared.counts.set(clientId, count);
    for (const [other, otherCount] of declared.counts) {
      if (otherCount === count) continue;
      if (declared.reported) return undefined;
      declared.reported = true;
      return other;
    }
    declared.reported = false;
    return undefined;
  }

  /**
   * Removes a client's declaration, after it has unsubscribed from `filter` or subscribed again
   * without partitions.
   */
  withdraw(filter: string, clientId: string): void {
    const declared = this.#filters.get(filter);
    if (declared === undefined || !declared.counts.delete(clientId)) return;
    if (declared.counts.size === 0) this.#filters.delete(filter);
    else if (new Set(declared.counts.values()).size === 1) declared.reported = false;
  }
}
