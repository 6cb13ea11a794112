/** A dead letter keeps the timestamp of its job, and has its time of death in a header. */
import { fromMilliseconds, type Nanoseconds } from "../../platform/time/clock.ts";
import type { Message } from "../record.ts";

export const DIED_AT = "saguin-dlq-at";

export type MessageTimes = Pick<Message, "headers" | "timestamp">;

/** The broker's header comes after any that the job had. An emptied letter has none. */
export function diedAt({ headers, timestamp }: MessageTimes): Nanoseconds {
  const ms = Date.parse(headers.findLast(([name]) => name === DIED_AT)?.[1] ?? "");
  return Number.isNaN(ms) ? timestamp : fromMilliseconds(ms);
}
