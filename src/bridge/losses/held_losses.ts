import { Erasures } from "../../broker/erasures.ts";
import type { Offset } from "../../storage/record.ts";
import type { BridgeContext } from "../context.ts";
import type { Readable } from "../outbound/log_source.ts";

/**
 * Tells the losses of one refused topic from the records that had expired or were erased. Such a topic knows
 * only how many records it waits for, and not their offsets.
 */
export class HeldLosses {
  /** The records that were found to be trimmed. The counters of `unsent` get them when the topic goes on. */
  gone = 0;
  /** The log's floor at the last count. */
  countedFrom: Offset | undefined;
  #erasures: Erasures;
  #expired = 0;
  #lastExpired: Offset = 0;

  constructor(
    private readonly deps: BridgeContext,
    private readonly log: Readable,
    private readonly topic: string,
  ) {
    this.#erasures = Erasures.from(log.channel.store);
  }

  /** True if an operator has deleted the topic's data since the last count. */
  get isErased(): boolean {
    return this.#erasures.has(this.topic, 0);
  }

  /** Takes an expired record that is about to be trimmed. */
  expired(offset: Offset): void {
    if (offset <= this.#lastExpired) return;
    this.#lastExpired = offset;
    this.#expired++;
  }

  /** @param erasures as of the beginning of the count */
  missing(records: number, erasures = this.#erasures): void {
    const expired = Math.min(records, this.#expired);
    this.#expired -= expired;
    if (!this.isErased) {
      this.gone += records;
      this.deps.losses.add(this.log.causeOfTrimming(), this.topic, records - expired);
    }
    this.#erasures = erasures;
  }
}
