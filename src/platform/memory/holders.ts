/**
 * Estimates where the broker's memory goes. A holder is a part of the broker that keeps data in
 * memory. An owner is the client, queue or other object that the data belongs to.
 */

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

export type ReportBytes = (bytes: number, kind: OwnerKind, name: string) => void;

export interface MemoryHolder {
  /**
   * The name appears in the log and as a metric's label, so it must be a constant. Several holders
   * can have the same name.
   */
  readonly name: string;
  /** The method may be slow, because it runs only when memory is low or when an operator asks. */
  measure(report: ReportBytes): void;
  /** Frees everything that can be read or computed again. Only a cache has this method. */
  drop?(): void;
  /**
   * Frees memory by aborting work of the largest memory users. Only work that is unfinished and not
   * yet acknowledged is aborted. The broker calls this regularly while it refuses work for lack of
   * memory. Otherwise a stalled client could keep its memory forever.
   */
  giveUp?(): void;
  /**
   * Frees up to `bytes` at a loss. The broker calls this only when it would otherwise refuse work.
   * Nobody is refused for what such a holder reports.
   */
  shrink?(bytes: number): void;
}

interface OwnerBytes {
  readonly kind: OwnerKind;
  readonly name: string;
  readonly bytes: number;
  /** The holder that keeps the most memory for this owner. */
  readonly holder: string;
}

export interface Holdings {
  /** Largest first. */
  readonly holders: readonly { readonly name: string; readonly bytes: number }[];
  /**
   * Largest first. An owner is listed only if one holder reports at least `SMALL_OWNER_BYTES` for
   * it.
   */
  readonly owners: readonly OwnerBytes[];
  /** The combined bytes of the owners that are too small to be listed, for each holder. */
  readonly small: ReadonlyMap<string, number>;
}

/** This keeps the list of owners short even with 100,000 sessions. */
export const SMALL_OWNER_BYTES = 64 * 1024;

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

export function ownerKey(kind: OwnerKind, name: string): string {
  return `${kind} ${name}`;
}

function largestFirst(a: { readonly bytes: number }, b: { readonly bytes: number }): number {
  return b.bytes - a.bytes;
}
