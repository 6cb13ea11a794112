import { Reason, type Refusal } from "../refusals/reason.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";

/** A bridge's number for one sending of a record, and that of the record which has to be stored first. */
export interface SequenceNumbers {
  readonly own: number;
  /** 0 where all before it on its topic is answered. */
  readonly after: number;
}

type RefusalCallback = (refusal: Refusal | undefined) => void;

/** Stored turns that are known. Whoever names an older one is refused, and sends its record again. */
const KNOWN = 1_024;

const OUT_OF_TURN: Refusal = {
  code: Reason.ImplementationSpecificError,
  reason: "the record before it on its topic was not stored",
};

/**
 * Lets the bridge on one connection send records of a topic without waiting for each answer. A record is
 * stored only after the one that it names, so one that a full store refuses is never overtaken.
 */
export class Succession {
  readonly #stored = new Float64Array(KNOWN);
  /** Turns without an outcome, and what waits for each. The connection bounds its unanswered publishes. */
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
      // The record is delivered right after its answer, and the next one must not come first.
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
