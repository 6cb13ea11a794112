interface SliceDeclarations {
  /**
   * Maps a client id to the partition count that the client asked for. Clients share the work on
   * one filter by hashing its topics into that many partitions.
   */
  readonly counts: Map<string, number>;
  /**
   * True if a warning has been logged that the clients use different partition counts for this
   * filter.
   */
  reported: boolean;
}

/**
 * Detects clients that disagree about the number of partitions of a topic filter. Clients can share
 * the work on one filter by splitting its topics into partitions by hash. They must all use the
 * same number of partitions, but cannot check that themselves.
 */
export class DeclaredSlices {
  readonly #filters = new Map<string, SliceDeclarations>();

  /**
   * Records that a client splits the topics of `filter` into `count` hash partitions. All clients
   * of a filter should use the same count. If another client uses a different one, returns its id,
   * so that the caller can log a warning. Each conflict is reported only once.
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
   * Clients can share the work on `filter` by splitting its topics into a number of partitions.
   * This method forgets the number that one client asked for. Called when the client unsubscribes,
   * or subscribes again without partitions.
   */
  withdraw(filter: string, clientId: string): void {
    const declared = this.#filters.get(filter);
    if (declared === undefined || !declared.counts.delete(clientId)) return;
    if (declared.counts.size === 0) this.#filters.delete(filter);
    else if (new Set(declared.counts.values()).size === 1) declared.reported = false;
  }
}
