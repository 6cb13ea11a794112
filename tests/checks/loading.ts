/** Checks that the code of an optional feature is reached only through a dynamic import. */
import { type Check, resolve, search } from "./tree.ts";

/** What a broker loads that has none of the features below: its entry, and its other services. */
const ENTRIES = [
  "main.ts",
  "src/server/services/amqp.ts",
  "src/server/services/backups.ts",
  "src/server/services/bridges.ts",
  "src/server/services/ingest.ts",
  "src/server/services/operations.ts",
];

/** The beginnings of the paths and package names that are loaded only when they are configured. */
const OPTIONAL = [
  "@noble/",
  "jose",
  "papaparse",
  "src/alerts/",
  "src/auth/http/",
  "src/auth/jwt/",
  "src/auth/users/",
  "src/bridge/webhook/",
  "src/broker/presence/",
  "src/http/",
  "src/import/",
  "src/mosquitto/",
  "src/operations/v1/users/run_time_users.ts",
  "src/platform/http/client.ts",
  "src/platform/http/connection_pool.ts",
  "src/server/services/alerts.ts",
  "src/server/services/http.ts",
  "src/server/services/presence.ts",
];

const STATIC_IMPORT = /^(?:import|export) (?!type )(?:[\w\s{},*]+ from )?"([^"]+)"/gm;

export const loading: Check = (tree) => {
  const imports = Map.groupBy(search(tree, /^(main\.ts|src\/)/, STATIC_IMPORT), ({ path }) => path);
  const findings: string[] = [];
  const loaded = new Set(ENTRIES);
  for (const path of loaded) {
    for (const { place, match: [, written] } of imports.get(path) ?? []) {
      const target = written.startsWith(".") ? resolve(path, written) : written;
      if (!OPTIONAL.some((optional) => target.startsWith(optional))) loaded.add(target);
      else findings.push(`${place} loads ${target} even if it is not configured; use import()`);
    }
  }
  return findings;
};
