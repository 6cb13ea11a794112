/**
 * Decides which records a seek brings back. Their ids say that this broker has had them, but an operator
 * or retention may have deleted them since.
 */
import type { Offset } from "../../storage/record.ts";
import type { Channel } from "../channels/channel.ts";
import { setsValue } from "../destination.ts";
import type { Routes } from "../routes.ts";
import type { ErasedFilters } from "./erased_filters.ts";
import type { Receipts } from "./receipts.ts";
import type { RelayedRequest } from "./relays.ts";

/** When a bridged message was stored. */
export interface StoredAt {
  /** The `count` of the `ErasedFilters`. */
  readonly erasures: number;
  /** In an `append` channel, its offset is below this. */
  readonly end: Offset;
}

export class Replays {
  constructor(
    private readonly routes: Routes<Channel>,
    private readonly erased: ErasedFilters,
    private readonly receipts: Receipts,
    private readonly makesRows: (topic: string) => boolean,
  ) {}

  /** Call it when a message has been stored. */
  now(topic: string): StoredAt {
    const channel = this.routes.holder(topic);
    return {
      erasures: this.erased.count,
      end: channel?.kind === "append" ? channel.store.next() : 0,
    };
  }

  /**
   * Returns true if a record that its sender repeats on purpose must be stored, even if its id is known.
   * @param stored undefined if at most a receipt or a fingerprint names the record
   */
  isDeleted(
    { topic, retain }: { readonly topic: string; readonly retain: boolean },
    key: string,
    stored: StoredAt | undefined,
  ): boolean {
    const channel = this.routes.holder(topic);
    const hasRows = this.makesRows(topic);
    // A deletion takes no job, and no message that was only passed on.
    if (channel?.kind === "queue" || !channel && !retain && !hasRows) return false;
    const isErased = this.erased.matching(topic).some(({ number, receipts }) =>
      stored ? number > stored.erasures : !this.receipts.has(key, receipts)
    );
    if (isErased) return true;
    // Rows may outlast the retention of their channel, and would be doubled.
    if (channel?.kind !== "append" || hasRows || stored === undefined) return false;
    return stored.end <= channel.store.floor();
  }

  /** Returns true if a record may bring back a deleted value, which must not replace a newer one. */
  mayReviveValue({ topic, retain, arrival }: RelayedRequest): boolean {
    return this.erased.size > 0 && arrival?.record?.isReplay === true &&
      setsValue(this.routes.holder(topic), retain) && this.erased.matching(topic).length > 0;
  }
}
