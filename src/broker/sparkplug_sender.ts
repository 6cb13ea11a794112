/** Tells the messages of the Sparkplug aware server from those of clients, also while it is off. */
import type { BorrowedMessage } from "../storage/record.ts";
import { CERTIFICATES } from "../topics/filter.ts";
import type { Context } from "./context.ts";

/** The client id under which the broker publishes certificates and requests for a rebirth. */
export const SPARKPLUG_SENDER = "(sparkplug)";

export type CertificateContext = Pick<Context, "keepsCertificates">;

/**
 * Returns true for a certificate that is still queued after certificates were switched off. Nobody
 * may get it, because its topic is now open to readers who may not read its birth.
 */
export function isWithdrawnCertificate(
  context: CertificateContext,
  message: Pick<BorrowedMessage, "clientId" | "topic">,
): boolean {
  return message.clientId === SPARKPLUG_SENDER && !context.keepsCertificates &&
    message.topic.startsWith(CERTIFICATES);
}
