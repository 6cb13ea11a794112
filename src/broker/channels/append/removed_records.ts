import { coalesced } from "../../../platform/async/coalesced.ts";
import type { Offset } from "../../../storage/record.ts";
import type { Erasures } from "../../erasures.ts";
import { isTrimmed, type ReadChannel } from "./cursor.ts";

/** Finds the records that were removed while they waited in a reader's own queue. */
export class RemovedRecords {
  #unreported = 0;

  /** @param passed gets a range that ends at the floor, and has one offset for each lost record */
  constructor(
    private readonly channel: ReadChannel,
    private readonly passed: (position: Offset, floor: Offset) => void,
  ) {}

  /**
   * Returns true if the reader must drop the record. One that retention took is reported as lost, so
   * do not ask about it again.
   */
  drops(topic: string, offset: Offset, erasures: Erasures): boolean {
    if (erasures.has(topic, offset)) return true;
    if (!isTrimmed(this.channel, offset)) return false;
    this.#unreported++;
    this.#report();
    return true;
  }

  readonly #report = coalesced(queueMicrotask, () => {
    const floor = this.channel.store.floor();
    const position = floor - this.#unreported;
    this.#unreported = 0;
    this.passed(position, floor);
  });
}
