/**
 * Estimates where the broker's memory goes. A holder is a part of the broker that keeps data in
 * memory. An owner is the client, queue or other object that the data belongs to.
 */

/** The kind of object to which memory use is attributed, such as a client or a queue. */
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

/**
 * A callback that reports how many bytes of memory one owner, such as a client or a queue, uses.
 * `name` identifies the owner, for example by its client id or queue name.
 */
export type ReportBytes = (bytes: number, kind: OwnerKind, name: string) => void;

/**
 * A part of the broker whose memory use grows with client traffic, and which reports an estimate of
 * that use.
 */
export interface MemoryHolder {
  /**
   * What the memory is used for, such as `sessions`. The name appears in the log and as a metric's
   * label, so it must be a constant. Several holders can have the same name.
   */
  readonly name: string;
  /**
   * Calls `report` with the estimated memory use of each client, queue or other owner. The method
   * may be slow, because it runs only when memory is low or when an operator asks.
   */
  measure(report: ReportBytes): void;
  /** Frees everything that can be read or computed again. Only a cache has this method. */
  drop?(): void;
  /**
   * Frees memory by aborting work of the largest memory users. Only work that is unfinished and not
   * yet acknowledged is aborted.
   *
   * The broker calls this regularly while it refuses work for lack of memory. Otherwise a stalled
   * client could keep its memory forever.
   */
  giveUp?(): void;
}

/** The memory that is held for one client, queue or other owner. */
export interface OwnerBytes {
  readonly kind: OwnerKind;
  readonly name: string;
  readonly bytes: number;
  /**
   * The name of the broker component, such as `sessions`, that holds the most memory for this
   * client or queue.
   */
  readonly holder: string;
}

/** A snapshot of the estimated memory use of each part of the broker. */
export interface Holdings {
  /** The estimated memory use of each part of the broker, largest first. */
  readonly holders: readonly { readonly name: string; readonly bytes: number }[];
  /**
   * The clients, queues and other memory users, largest first.
   *
   * Each broker component, such as `sessions`, reports how much memory it uses for each of them. A
   * client or queue is listed here only if one component reports at least `SMALL_OWNER_BYTES` for
   * it.
   */
  readonly owners: readonly OwnerBytes[];
  /**
   * The combined bytes of all small memory users, for each broker component. These are the clients,
   * queues and other users that are too small to be listed individually.
   */
  readonly small: ReadonlyMap<string, number>;
}

/**
 * A client, queue or other memory user below this size is not listed individually, but only added
 * to a total. This keeps the list short even with 100,000 sessions.
 */
export const SMALL_OWNER_BYTES = 64 * 1024;

/**
 * Collects the memory estimates of all parts of the broker. Sums them per part, and per client,
 * queue or other owner.
 */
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

/** Returns a map key that identifies a memory user, such as a client or a queue. */
export function ownerKey(kind: OwnerKind, name: string): string {
  return `${kind} ${name}`;
}

function largestFirst(a: { readonly bytes: number }, b: { readonly bytes: number }): number {
  return b.bytes - a.bytes;
}
