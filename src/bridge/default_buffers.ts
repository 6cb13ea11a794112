import type { SpareData } from "../broker/room/full_storage.ts";
import type { KeptSource } from "./outbound/kept_source.ts";

/**
 * The default buffers of all bridges and webhooks. Nobody has chosen their size, so a link that stays
 * down must not let them fill the storage and stop the site.
 */
export class DefaultBuffers implements SpareData {
  readonly share = 1 / 4;

  constructor(private readonly sources: () => readonly KeptSource[]) {}

  /** Several rules may read the buffer of the rule that they have replaced. */
  get #buffers(): KeptSource[] {
    return [...new Map(this.sources().map((each) => [each.store, each])).values()];
  }

  heldBytes(): number {
    return this.#buffers.reduce((sum, { footprint }) => sum + footprint, 0);
  }

  /** The largest buffer pays first, so that a few alarms outlast a flood of readings. */
  free(bytes: number): Promise<void> | undefined {
    const buffers = this.#buffers.filter(({ store }) => store.bytes() > 0);
    const [largest, second] = buffers.sort((a, b) => b.footprint - a.footprint);
    if (largest === undefined) return undefined;
    const lead = largest.footprint - (second?.footprint ?? 0);
    return largest.yieldOldest(Math.min(bytes, Math.max(lead, bytes / buffers.length)));
  }
}
