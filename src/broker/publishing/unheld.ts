/**
 * Publishes a QoS 2 message whose hold cannot be stored at once, if it needs no other storage than the
 * default buffers of bridges. Its PUBREC then says that the peers have it.
 */
import type { Provider } from "../../storage/contract.ts";
import type { BorrowedMessage } from "../../storage/record.ts";
import { bypassesIn, resendOnceOpen } from "./bypass.ts";
import type { Rights } from "./copies.ts";
import { digest } from "./messages.ts";
import type { PublishCallback } from "./pipeline.ts";
import type { Publisher } from "./publish.ts";

/** Few clients have more publishes in flight, and one that was refused never sends them again. */
const MOST_UNANSWERED = 1_024;

/** Returns true if `publishUnheld` is worth trying for a message on an ordinary topic. */
export function mayGoUnheld(
  { copying }: Publisher,
  { topic, retain }: Pick<BorrowedMessage, "topic" | "retain">,
): boolean {
  return !retain && copying.some((each) => each.hasBypass?.(topic));
}

/** Calls either `callback.answered` or `refuse`, which must give the failure of the hold as the answer. */
export function publishUnheld(
  publisher: Publisher,
  message: BorrowedMessage,
  rights: Rights | undefined,
  home: Provider,
  callback: PublishCallback,
  refuse: () => void,
): void {
  const accepted = publisher.accept(message, undefined, rights);
  const { copies, groups, subscribers } = accepted;
  // What a refused attempt has stored would be stored again by the next one.
  const needsStorage = copies.some(({ rows, bypass }) => rows.length > 0 && !bypass) ||
    groups.some((group) => group.keeps(message)) ||
    publisher.destinations.broadcast.audience(message, subscribers).recipients.length > 0;
  const bypasses = needsStorage ? undefined : bypassesIn(copies, home);
  if (bypasses?.every(({ isOpen }) => isOpen)) return void publisher.store(accepted, callback, 0);
  for (const each of copies) each.refused(false);
  refuse();
  if (bypasses !== undefined) resendOnceOpen(bypasses, home, callback);
}

/**
 * The message ids of one session's unheld publishes that a peer may have got without answering. The client
 * sends such a publish again, and the peer recognises the repeat only by its id.
 */
export class UnansweredIds {
  readonly #byPacketId = new Map<number, { readonly digest: string; readonly messageId: string }>();

  note(packetId: number, message: BorrowedMessage): void {
    this.#byPacketId.set(packetId, { digest: digest(message), messageId: message.messageId });
    if (this.#byPacketId.size > MOST_UNANSWERED) this.forget(this.#byPacketId.keys().next().value!);
  }

  /** Call it when the client uses the identifier for a new publish. */
  forget(packetId: number): void {
    this.#byPacketId.delete(packetId);
  }

  withFirstId(packetId: number, message: BorrowedMessage): BorrowedMessage {
    const first = this.#byPacketId.get(packetId);
    if (first === undefined || first.digest !== digest(message)) return message;
    return { ...message, messageId: first.messageId };
  }
}
