/** The routes of the HTTP listener for applications. `openapi.json` describes each of them. */
import { RECORDS_ROUTE } from "./records/route.ts";
import type { ApplicationRoute } from "./route.ts";

export const APPLICATION_ROUTES: readonly ApplicationRoute[] = [RECORDS_ROUTE];
