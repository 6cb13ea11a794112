import type { InFlight } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import type { RowOrigin } from "./channel_rows.ts";
import type { WindowEntry } from "./window.ts";
import type { AssigningGroup, GroupAssignment } from "./log_rows.ts";

/** Stores a reader's position in a write of its own. */
export type PositionWrite = Pick<RowOrigin, "flush" | "flushes">;

/** A received PUBREC that waits to be stored. `proceed` sends the PUBREL afterwards. */
export interface Receipt {
  readonly entry: WindowEntry;
  readonly proceed: () => void;
}

/**
 * A batch of changes to a session's in-flight window that is written in one transaction. If the
 * write fails, the batch is merged with the next one.
 */
export class RowChanges {
  readonly put = new Map<number, InFlight>();
  readonly drop: { packetId: number; offset: Offset }[] = [];
  readonly assignments: GroupAssignment[] = [];
  /** The acknowledged messages that their groups may list as requeued. */
  readonly taken: { group: string; offset: Offset }[] = [];
  /**
   * The PUBRECs in order of arrival. Their PUBRELs must be sent in the same order (MQTT-4.6.0-4).
   */
  readonly receipts: Receipt[] = [];
  /**
   * The readers that must store their read positions before this batch is written.
   *
   * The batch deletes the in-flight entries of acknowledged messages. After that, only a reader's
   * position shows that those messages were delivered. If the broker crashed before storing the
   * position, it would deliver them again.
   */
  origins: Set<PositionWrite> | undefined;
  /** The shared groups whose positions are written with this batch, for the same reason. */
  groups: Set<AssigningGroup> | undefined;
  acknowledged = 0;
  /**
   * True if the batch has anything to write, even if only the session's read position has changed.
   */
  any = false;

  /**
   * Merges `later` into this batch, whose write has failed. `current` tells whether a packet
   * identifier is still in flight.
   */
  followedBy(later: RowChanges, current: (packetId: number) => boolean): RowChanges {
    for (const packetId of this.put.keys()) if (!current(packetId)) this.put.delete(packetId);
    for (const [packetId, row] of later.put) this.put.set(packetId, row);
    this.drop.push(...later.drop);
    this.assignments.push(...later.assignments);
    this.taken.push(...later.taken);
    this.receipts.push(...later.receipts);
    for (const origin of later.origins ?? []) (this.origins ??= new Set()).add(origin);
    for (const group of later.groups ?? []) (this.groups ??= new Set()).add(group);
    this.acknowledged += later.acknowledged;
    return this;
  }
}
