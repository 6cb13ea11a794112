import type { InFlight } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import type { RowOrigin } from "../session/channel_rows.ts";
import type { WindowEntry } from "../session/window.ts";
import type { HandingGroup } from "./handing.ts";

/** A PUBREC whose row waits to be stored. */
export interface Receipt {
  readonly entry: WindowEntry;
  readonly proceed: () => void;
}

interface HandOver {
  readonly group: HandingGroup;
  readonly offset: Offset;
  readonly returned: boolean;
}

/** Changes of a window that are written together, or are added to the next ones. */
export class Changes {
  /** By packet identifier. */
  readonly put = new Map<number, InFlight>();
  readonly drop: { packetId: number; offset: Offset }[] = [];
  readonly handOvers: HandOver[] = [];
  /** In the order in which they came, which is that of their PUBRELs (MQTT-4.6.0-4). */
  readonly receipts: Receipt[] = [];
  /** Readers of channels whose positions are stored before their rows are dropped. */
  origins: Set<RowOrigin> | undefined;
  /** Deliveries that were acknowledged. */
  acknowledged = 0;
  /** Something is to be written; a cursor alone may be all. */
  any = false;

  /** These could not be written: `later` goes with them. `current`: a delivery still has its identifier. */
  followedBy(later: Changes, current: (packetId: number) => boolean): Changes {
    for (const packetId of this.put.keys()) if (!current(packetId)) this.put.delete(packetId);
    for (const [packetId, row] of later.put) this.put.set(packetId, row);
    this.drop.push(...later.drop);
    this.handOvers.push(...later.handOvers);
    this.receipts.push(...later.receipts);
    for (const origin of later.origins ?? []) (this.origins ??= new Set()).add(origin);
    this.acknowledged += later.acknowledged;
    return this;
  }
}
