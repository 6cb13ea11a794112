import { digest } from "../broker/publishing/messages.ts";
import type { Sending } from "../broker/publishing/copies.ts";
import type { BorrowedMessage } from "../storage/record.ts";

const MOST_REMEMBERED = 16_384;

/**
 * Remembers the publishes that alerts have judged and storage has refused. Their senders try again
 * and again, and each old reading would undo the newer ones.
 */
export class RefusedReadings {
  readonly #keys = new Set<string>();

  add(message: BorrowedMessage, sending: Sending): void {
    // MQTT sends nothing again at QoS 0.
    if (sending.packetId === 0) return;
    this.#keys.add(keyOf(message, sending));
    if (this.#keys.size > MOST_REMEMBERED) this.#keys.delete(this.#keys.values().next().value!);
  }

  /** Returns true for a refused publish that is sent again, and forgets it. */
  take(message: BorrowedMessage, sending: Sending): boolean {
    if (this.#keys.size === 0 || !sending.dup && sending.arrival?.id === undefined) return false;
    return this.#keys.delete(keyOf(message, sending));
  }
}

function keyOf({ clientId, topic, payload }: BorrowedMessage, sending: Sending): string {
  const id = sending.arrival?.id ?? sending.packetId;
  return [id, digest({ topic: clientId + topic, payload })].join(" ");
}
