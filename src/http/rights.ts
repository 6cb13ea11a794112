/** The checks that come just before a route uses a caller's rights. */
import { BAD_CREDENTIALS } from "../broker/lifecycle/connect_access.ts";
import type { Refusal } from "../broker/refusals/reason.ts";
import type { HttpCaller } from "./route.ts";

/**
 * Returns a refusal if the caller's login has ended. A request can take long to arrive, and its
 * user may be removed meanwhile.
 */
export function lapseRefusal(caller: HttpCaller): Refusal | undefined {
  const cause = caller.lapse();
  return cause === undefined ? undefined : { ...BAD_CREDENTIALS, cause };
}
