import type { Refusal } from "../refusals/reason.ts";
import { type ControlDependencies, type ControlRequest, notAllowed, refusal } from "./request.ts";

const LAPSED = refusal("the lease of this job is no longer current: the answer changes nothing");

/** A worker's answer for a job it holds. One that comes too late is told so. */
export async function response(
  deps: ControlDependencies,
  request: ControlRequest,
  name: string,
): Promise<Refusal | undefined> {
  const { session, link, publish } = request;
  const queue = deps.routes.channel(name);
  if (queue?.kind !== "queue") throw new Error(`${name} is routed as a queue and is none`);
  if (!deps.verbs(session, queue).includes("consume")) return notAllowed("consume", name);
  // What a connection held went back when another took over its session.
  if (session.link !== link) return undefined;
  const current = await queue.answer(session, publish.properties.correlationData, publish.payload);
  return current ? undefined : LAPSED;
}
