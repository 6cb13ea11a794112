import { Buffer } from "node:buffer";
import type { BorrowedMessage } from "../storage/record.ts";

type TracedMessage = Pick<BorrowedMessage, "topic" | "payload"> & { readonly localTopic?: string };

/** Follows one message through a bridge's buffer to its peer. */
export class MessageTrace {
  /** A message at QoS 0 is only `sent`, because no peer confirms it. */
  outcome: "waiting" | "taken" | "sent" | "dropped" = "waiting";
  /** Why it was dropped. */
  refusal: string | undefined;

  constructor(readonly message: TracedMessage) {}

  ended(message: TracedMessage, outcome: MessageTrace["outcome"], refusal?: string): void {
    if (this.#is(message)) Object.assign(this, { outcome, refusal });
  }

  #is({ topic, localTopic = topic, payload }: TracedMessage): boolean {
    return localTopic === this.message.topic && Buffer.compare(payload, this.message.payload) === 0;
  }
}
