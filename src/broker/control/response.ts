import type { Refusal } from "../refusals/reason.ts";
import { type ControlDependencies, type ControlRequest, notAllowed, refusal } from "./request.ts";

const LAPSED = refusal("the lease of this job is no longer current: the answer changes nothing");

/**
 * Handles a worker's response (`ack` or `return`) to a job of the queue `name`. Returns a refusal
 * if the job is no longer assigned to that worker, for example after a timeout.
 */
export async function response(
  deps: ControlDependencies,
  request: ControlRequest,
  name: string,
): Promise<Refusal | undefined> {
  const { session, link, publish } = request;
  const queue = deps.routes.channel(name);
  if (queue?.kind !== "queue") throw new Error(`${name} is routed as a queue and is none`);
  if (!deps.verbs(session, queue).includes("consume")) return notAllowed("consume", name);
  // Another connection has taken over the session, so this connection's jobs are already requeued.
  if (session.link !== link) return undefined;
  const current = await queue.answer(session, publish.properties.correlationData, publish.payload);
  return current ? undefined : LAPSED;
}
