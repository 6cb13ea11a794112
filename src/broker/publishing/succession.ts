import { Reason, type Refusal } from "../refusals/reason.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";

/**
 * The number that a bridge gives to one transmission of a record, and the number of the record that
 * must be stored first.
 */
export interface SequenceNumbers {
  readonly own: number;
  /**
   * The number of the previous record on the same topic, or 0 if all earlier ones are acknowledged.
   */
  readonly after: number;
}

type RefusalCallback = (refusal: Refusal | undefined) => void;

/**
 * How many stored sequence numbers are remembered. A record that names an older number is refused,
 * and the bridge sends it again.
 */
const KNOWN = 1_024;

const OUT_OF_TURN: Refusal = {
  code: Reason.ImplementationSpecificError,
  reason: "the record before it on its topic was not stored",
};

/**
 * Keeps the order of records that a bridge sends on one connection without waiting for each
 * acknowledgement. A record is stored only after its predecessor, so it never overtakes a record
 * that full storage refused.
 */
export class Succession {
  readonly #stored = new Float64Array(KNOWN);
  /**
   * The sequence numbers that have no result yet, each with the callbacks of the records that wait
   * for it. The connection's limit on unanswered publishes limits this map.
   */
  readonly #open = new TurnoverMap<number, (() => void)[]>();

  take(
    { own, after }: SequenceNumbers,
    answer: RefusalCallback,
    store: (answer: RefusalCallback) => void,
  ): void {
    const followers: (() => void)[] = [];
    const decided: RefusalCallback = (refusal) => {
      this.#open.delete(own);
      if (refusal === undefined) this.#stored[own % KNOWN] = own;
      answer(refusal);
      // The record is delivered right after its answer, so the next record waits for a microtask.
      for (const follower of followers) queueMicrotask(follower);
    };
    const proceed = () => {
      if (after === 0 || this.#stored[after % KNOWN] === after) store(decided);
      else decided(OUT_OF_TURN);
    };
    const waiting = this.#open.get(after);
    this.#open.set(own, followers);
    if (waiting === undefined) proceed();
    else waiting.push(proceed);
  }
}
