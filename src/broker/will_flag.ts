/**
 * The flag of a Will. It is stored among a message's properties, but no packet has a field for it, so
 * clients can neither see nor set it. Two saguins pass it on.
 */
import type { BorrowedMessage, Headers, PublishProperties } from "../storage/record.ts";

/** Carries the flag between two saguins. Like every `saguin-*` User Property, it is not stored. */
export const WILL_LABEL = ["saguin-will", "1"] as const;

/** Returns true if this broker, or a saguin that forwarded it, published the message as a Will. */
export function isWill(message: BorrowedMessage): boolean {
  return message.properties.will === true;
}

export function asWill<P extends { readonly properties: PublishProperties }>(publish: P): P {
  return { ...publish, properties: { ...publish.properties, will: true } };
}

/** Flags a publish that has the label. Call it only for a connection with a saguin. */
export function withWillFlag<
  P extends { readonly properties: PublishProperties & { readonly userProperties?: Headers } },
>(publish: P): P {
  return publish.properties.userProperties?.some(isWillLabel) ? asWill(publish) : publish;
}

function isWillLabel([name]: Headers[number]): boolean {
  return name === WILL_LABEL[0];
}
