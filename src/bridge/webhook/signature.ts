/** The headers of the Standard Webhooks specification. */
import { createHash, createHmac } from "node:crypto";
import type { WebhookContent } from "./record.ts";

/**
 * The id is a digest of the content. It is therefore the same on every try without being stored,
 * and a batch that is split or made up differently after a restart gets another id.
 * @param keys one signature is made with each, so that a receiver can change its secret at any time
 */
export function signatureHeaders(
  { body, headers }: WebhookContent,
  keys: readonly Uint8Array[],
  nowMs: number,
): Record<string, string> {
  const digest = createHash("sha256").update(JSON.stringify(headers)).update(body).digest("hex");
  const id = `msg_${digest.slice(0, 40)}`;
  const timestamp = String(Math.floor(nowMs / 1_000));
  const signatures = keys.map((key) =>
    `v1,${createHmac("sha256", key).update(`${id}.${timestamp}.`).update(body).digest("base64")}`
  );
  return {
    "webhook-id": id,
    "webhook-timestamp": timestamp,
    ...keys.length > 0 && { "webhook-signature": signatures.join(" ") },
  };
}
