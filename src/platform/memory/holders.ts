/** Lists the parts of the broker that hold memory, and finds the owners that hold the most. */

/** The kind of thing that memory is held for. */
export type OwnerKind =
  | "client"
  | "user"
  | "queue"
  | "channel"
  | "group"
  | "provider"
  | "bridge"
  | "table"
  | "broker";

/** Reports that `bytes` are held for one owner. The name is a client id, a queue name and so on. */
export type ReportBytes = (bytes: number, kind: OwnerKind, name: string) => void;

/** A part of the broker whose memory grows with input. */
export interface MemoryHolder {
  /**
   * What the memory is used for, such as `sessions`. The name appears in the log and as a metric's
   * label, so it must be a constant. Several holders can have the same name.
   */
  readonly name: string;
  /**
   * Calls `report` with an estimate for each owner. The account calls this method only when memory
   * is short or when an operator asks, so the method may visit every owner.
   */
  measure(report: ReportBytes): void;
  /** Frees everything that can be read or computed again. Only a cache has this method. */
  drop?(): void;
  /**
   * Ends the unfinished and unacknowledged work of the owners that hold the most memory. The account
   * calls this method regularly while it refuses work, so that a stalled client keeps no memory.
   */
  giveUp?(): void;
}

/** The memory that is held for one client, queue or other owner. */
export interface OwnerBytes {
  readonly kind: OwnerKind;
  readonly name: string;
  readonly bytes: number;
  /** The name of the holder that has the largest part of the owner's bytes. */
  readonly holder: string;
}

/** The estimates of all holders at one moment. */
export interface Holdings {
  /** The bytes of each holder, largest first. */
  readonly holders: readonly { readonly name: string; readonly bytes: number }[];
  /** The owners that hold at least `SMALL_OWNER_BYTES` in one holder, largest first. */
  readonly owners: readonly OwnerBytes[];
  /** For each holder, the total bytes of the owners that are too small to be listed. */
  readonly small: ReadonlyMap<string, number>;
}

/** Owners below this size are only summed, so that 100,000 sessions do not make a long list. */
export const SMALL_OWNER_BYTES = 64 * 1024;

/** Asks every holder for its estimates, and sums them by holder and by owner. */
export function measureHoldings(holders: Iterable<MemoryHolder>): Holdings {
  const totals = new Map<string, number>();
  const small = new Map<string, number>();
  const owners = new Map<string, OwnerBytes & { readonly largestPart: number }>();
  for (const holder of holders) {
    let total = 0;
    let smallTotal = 0;
    holder.measure((estimate, kind, name) => {
      const bytes = Math.round(estimate);
      total += bytes;
      if (bytes < SMALL_OWNER_BYTES) return void (smallTotal += bytes);
      const key = ownerKey(kind, name);
      const known = owners.get(key);
      const largest = known !== undefined && known.largestPart >= bytes
        ? known
        : { holder: holder.name, largestPart: bytes };
      owners.set(key, { ...largest, kind, name, bytes: bytes + (known?.bytes ?? 0) });
    });
    totals.set(holder.name, total + (totals.get(holder.name) ?? 0));
    small.set(holder.name, smallTotal + (small.get(holder.name) ?? 0));
  }
  return {
    holders: [...totals].map(([name, bytes]) => ({ name, bytes })).sort(largestFirst),
    owners: [...owners.values()]
      .map(({ kind, name, bytes, holder }) => ({ kind, name, bytes, holder }))
      .sort(largestFirst),
    small,
  };
}

/** Returns the key of an owner in a set or a map. */
export function ownerKey(kind: OwnerKind, name: string): string {
  return `${kind} ${name}`;
}

function largestFirst(a: { readonly bytes: number }, b: { readonly bytes: number }): number {
  return b.bytes - a.bytes;
}
