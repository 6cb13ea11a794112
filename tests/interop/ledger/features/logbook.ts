import type { Area } from "../ledger.ts";

/** The `append` channel that event streams and webhooks read even in a run that has no other. */
export const logbook: Area = { name: "logbook", kind: "append" };
