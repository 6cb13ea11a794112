/** The routes of the HTTP listener for applications. `openapi.json` describes each of them. */
import type { ApplicationRoute } from "./route.ts";

export const APPLICATION_ROUTES: readonly ApplicationRoute[] = [];
