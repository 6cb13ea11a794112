import { errorText } from "../../platform/log/log.ts";
import type { Advice } from "../misfit_advice.ts";

/** The most rows that one message can add to one table. */
export const MOST_ROWS = 10_000;

/**
 * The maximum number of characters that one message can add to one table. It applies to the total
 * of all the rows' JSON documents and topics.
 */
export const MOST_ROW_TEXT = 16 * 1024 * 1024;

/**
 * Decoding runs on the main thread, so a larger payload would block the event loop for too long.
 */
export const LONGEST_READ_BYTES = 1024 * 1024;

/** A fault is reported to the user together with the values that did not fit their columns. */
export interface PayloadFault extends Advice {
  /** The part of the payload that has the problem. The default is the start of the payload. */
  readonly example?: string;
  /** True if a new birth of the Sparkplug node would end the fault. */
  readonly needsBirth?: boolean;
}

export interface Decoded {
  /** One JSON document for each table row that holds a measurement. */
  readonly docs: readonly string[];
  /**
   * One JSON document for each table row that holds no measurement, such as the row for a Sparkplug
   * command. It is not an error if such a row leaves all columns empty.
   */
  readonly others?: readonly string[];
  readonly faults?: readonly PayloadFault[];
  /** True if the payload is stored as by a route without a decoder. There are then no `docs`. */
  readonly isUnchanged?: boolean;
  /** True if the broker wrote every document as a JSON object, and copied none from the payload. */
  readonly isWritten?: boolean;
  /** True for a Sparkplug death, whose rows may leave all columns empty. */
  readonly isDeath?: boolean;
  /** True for the NDEATH of a connection that a later birth has replaced. */
  readonly isOutdated?: boolean;
  /** True for Sparkplug data that was sent before a DDEATH, and has arrived after it. */
  readonly isOvertaken?: boolean;
}

export class TooManyRows extends RangeError {
  constructor() {
    super("it would give more than 10,000 rows, or more than 16 MiB of rows");
  }
}

export const TOO_MANY_ROWS: PayloadFault = {
  kind: "too_many_rows",
  lost: true,
  reason: new TooManyRows().message,
  fix: "Let the device send fewer readings in one message. The message is stored as one row.",
  setting: null,
};

export class PayloadTooLarge extends RangeError {
  constructor() {
    super("it is larger than 1MiB");
  }
}

export function faultOf(error: unknown): PayloadFault {
  if (error instanceof TooManyRows) return TOO_MANY_ROWS;
  const [kind, fix] = error instanceof PayloadTooLarge
    ? ["too_large_to_decode", "Send payloads of at most 1 MiB."]
    : [
      "undecoded",
      "Check that the route's payload setting names the format that the device sends.",
    ];
  return { kind, lost: true, reason: errorText(error), fix, setting: null };
}

/** @throws TooManyRows as soon as the number or total size of the documents exceeds its limit */
export function withinLimits(docs: Iterable<string>, topic: string): string[] {
  const all: string[] = [];
  let length = 0;
  for (const doc of docs) {
    length += doc.length + topic.length;
    if (all.push(doc) > MOST_ROWS || length > MOST_ROW_TEXT) throw new TooManyRows();
  }
  return all;
}
