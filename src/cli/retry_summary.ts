/** Says for `--check-config` how long an outage of the workers' own work a queue's jobs survive. */
import type { QueueChannelConfiguration } from "../config/configuration.ts";
import { writeDuration } from "../config/values/units.ts";

/** An exponential backoff soon exceeds any number that is worth printing. */
const LONGEST_MS = 3_650 * 86_400_000;

export function retrySummary(queue: QueueChannelConfiguration): string {
  const { name, maxAttempts, backoff, jobExpiresAfterMs = Infinity } = queue;
  if (maxAttempts === 1) {
    return `channel ${name} gives a job 1 attempt, so its first failure makes it a dead letter`;
  }
  const attempts = `channel ${name} gives a job ${maxAttempts} attempts, which last at least`;
  if (backoff.kind === "none") {
    return `${attempts} 0s; with retry.backoff none, a short outage can use them all up`;
  }
  const delays = maxAttempts - 1;
  const { kind, baseMs, mostMs = Infinity } = backoff;
  const growing = Math.min(delays, Math.floor(Math.log2(mostMs / baseMs)) + 1);
  const ms = kind === "linear"
    ? baseMs * delays * maxAttempts / 2
    : baseMs * (2 ** growing - 1) + (growing < delays ? (delays - growing) * mostMs : 0);
  const expiry = jobExpiresAfterMs < ms
    ? `, but the job expires after ${writeDuration(jobExpiresAfterMs)} (job_expires_after)`
    : "";
  return `${attempts} ${writeDuration(Math.min(ms, LONGEST_MS))} (retry.backoff)${expiry}`;
}
