import { HttpError } from "../listeners/http/message.ts";
import { memory, NO_MEMORY } from "../platform/memory/account.ts";

/**
 * Reserves the memory in which an answer for the page is built. The caller must release it.
 * @throws HttpError 503 if the broker is short of memory
 */
export function reserveForAnswer(bytes: number) {
  const reservation = memory.reserve("topic_answers", bytes, "broker", "page");
  if (reservation === undefined) throw new HttpError(503, NO_MEMORY);
  return reservation;
}
