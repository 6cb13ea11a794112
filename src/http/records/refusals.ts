import type { Log } from "../../platform/log/log.ts";
import { HttpError } from "../../listeners/http/message.ts";
import { type AppendStore, flushedEnd, StorageFailure } from "../../storage/contract.ts";

const STATUSES = {
  "malformed": 400,
  "not-logged-in": 401,
  "not-allowed": 403,
  "no-channel": 404,
  "not-a-log": 409,
  "beyond-end": 409,
  "other-log": 409,
  "below-floor": 410,
  "unavailable": 503,
} as const;

/** A refusal with a word that a program can compare, and a sentence for its author. */
export class ReadRefusal extends HttpError {
  constructor(
    readonly word: keyof typeof STATUSES,
    reason: string,
    private readonly offsets?: { readonly floor: number; readonly end: number },
  ) {
    super(STATUSES[word], reason);
  }

  get body(): object {
    return { error: this.word, reason: this.message, ...this.offsets };
  }
}

const POSITION_REASONS = {
  "below-floor": "retention has deleted records that this position would read",
  "beyond-end": "the position is beyond the end of the channel; if the broker gave it to you, " +
    "its storage has been restored or emptied since",
  "other-log": "the cursor belongs to other records; it is of another channel, " +
    "or the broker's storage has been restored or emptied since",
};

export function badPosition(
  word: keyof typeof POSITION_REASONS,
  store: Pick<AppendStore, "floor" | "next" | "flushed">,
): ReadRefusal {
  return new ReadRefusal(
    word,
    `${
      POSITION_REASONS[word]
    }. Start again with from=0 for the oldest record, or from=-1 for new ones`,
    { floor: store.floor(), end: flushedEnd(store) },
  );
}

/** Returns what to tell the caller, and logs a failure of the storage. Rethrows other errors. */
export function refusalFor(error: unknown, channel: string, log: Log): ReadRefusal {
  if (error instanceof ReadRefusal) return error;
  if (!(error instanceof StorageFailure)) throw error;
  log.error("cannot read a channel for an HTTP reader", { channel, error: error.message });
  return new ReadRefusal("unavailable", "the broker cannot read its storage; try again");
}
