import type { HttpAnswer } from "../../platform/http/client.ts";

const LONGEST_PAUSE_MS = 3_600_000;

const CHECK_LOGIN = "check the login, the headers and the signing secret";
const CHECK_URL = "check the URL in peer";

/** The 4xx statuses that no record can be blamed for, each with what to do. */
const OF_THE_RECEIVER: Readonly<Record<number, string>> = {
  401: CHECK_LOGIN,
  402: "",
  403: CHECK_LOGIN,
  404: CHECK_URL,
  405: CHECK_URL,
  406: "",
  407: "check proxy_user and proxy_password_file",
  414: CHECK_URL,
  421: CHECK_URL,
  423: "",
  425: "",
  426: CHECK_URL,
};

export interface WebhookOutcome {
  /**
   * - `accepted`: the receiver has all records of the request.
   * - `refused`, `too large`: at least one record, or their sum, is at fault.
   * - `failed`: the receiver or the link is at fault, so the same request is sent again.
   * - `timed out`: the receiver, a record or the size of the batch may be at fault.
   * - `crashed`: the receiver has answered 500 or 502 or hung up, so it or a record may be at fault.
   * - `gone`: the receiver wants no more requests.
   */
  readonly kind: "accepted" | "refused" | "too large" | "failed" | "timed out" | "crashed" | "gone";
  readonly reason: string;
  /** The start of the answer. It stays apart from `reason`, because it may differ each time. */
  readonly excerpt?: string;
  readonly isRateLimited?: boolean;
  /** How long the receiver wants to be left alone. */
  readonly pauseMs: number;
  /** True if `publish_timeout` has passed, which a slow link can cause. */
  readonly isLate?: boolean;
  /** True for a status that some receivers give when a time limit of their own has passed. */
  readonly mayHaveGivenUp?: boolean;
}

export function outcomeOf(answer: HttpAnswer, isBatch: boolean, nowMs: number): WebhookOutcome {
  const { status } = answer;
  const outcome = (kind: WebhookOutcome["kind"], remedy = "") => ({
    kind,
    reason: `the receiver answered ${status}${remedy && `; ${remedy}`}`,
    pauseMs: kind === "accepted" ? 0 : pauseOf(answer, nowMs),
  });
  if (status >= 200 && status < 300) return outcome("accepted");
  if (status >= 300 && status < 400) {
    return outcome("failed", "a webhook follows no redirect, so write the new URL in peer");
  }
  if (status === 410) return outcome("gone", "nothing is sent until a reload or a restart");
  if (status === 413) return outcome("too large");
  // A proxy answers 502 when the receiver behind it hangs up.
  if (status === 500 || status === 502) return outcome("crashed");
  // A proxy has given up waiting. Cloudflare says so with 524.
  if (status === 504 || status === 524) return outcome("timed out");
  if (status === 503 || status === 408) return { ...outcome("failed"), mayHaveGivenUp: true };
  if (status === 429) return { ...outcome("failed"), isRateLimited: true };
  if (status in OF_THE_RECEIVER) return outcome("failed", OF_THE_RECEIVER[status]);
  // All batches have the same headers, so only a bare message can be blamed for these.
  if (isBatch && (status === 415 || status === 431)) return outcome("failed", "check the headers");
  return outcome(status >= 400 && status < 500 ? "refused" : "failed");
}

export function explanationOf({ reason, excerpt }: WebhookOutcome): string {
  return excerpt ? `${reason} (it said: ${excerpt})` : reason;
}

function pauseOf({ headers }: HttpAnswer, nowMs: number): number {
  const text = headers.get("retry-after") ?? "";
  // A gateway's clock may be wrong, so a date counts from the receiver's own time if it gives it.
  const ms = /^\d+$/.test(text)
    ? Number(text) * 1_000
    : dateOf(text) - (dateOf(headers.get("date") ?? "") || nowMs);
  return ms > 0 ? Math.min(ms, LONGEST_PAUSE_MS) : 0;
}

/** All three forms of an HTTP date begin with the day's name, and all are in GMT. */
function dateOf(text: string): number {
  return /^[A-Z][a-z]{2}/.test(text) ? Date.parse(text.replace(/( GMT)?$/, " GMT")) : NaN;
}
