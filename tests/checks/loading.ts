/** Checks that the code of an optional feature is reached only through a dynamic import. */
import { bundledName, IMPORTED_AT_START } from "../../packaging/program.ts";
import { type Check, resolve, search, type Tree } from "./tree.ts";

/** What a broker loads that has none of the features below: its entry, and its other services. */
const ENTRIES = [
  "main.ts",
  "src/server/start.ts",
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
  "src/auth/http/",
  "src/auth/jwt/",
  "src/auth/users/",
  "src/bridge/webhook/",
  "src/broker/presence/",
  "src/cli/passwd.ts",
  "src/cli/storage/migrate.ts",
  "src/http/",
  "src/import/",
  "src/mosquitto/",
  "src/operations/tables/routes.ts",
  "src/operations/v1/users/run_time_users.ts",
  "src/platform/http/client.ts",
  "src/platform/http/connection_pool.ts",
  "src/server/services/http.ts",
  "src/server/services/presence.ts",
  "src/sparkplug/",
  "src/storage/memory/provider.ts",
  "src/storage/postgresql/postgresql_provider.ts",
  "src/storage/sqlite/provider.ts",
];

const PLAIN_BROKER = [
  "main.ts",
  "src/server/start.ts",
  "src/server/services/operations.ts",
  "src/storage/sqlite/provider.ts",
];
const LATE = ["node:tls", "node:zlib"];

const STORAGE_THREAD = ["worker.ts", "src/storage/sqlite/workers/worker.ts"];

/** Each of these costs every thread that loads it more than a megabyte. */
const HEAVY = ["node:crypto", "node:fs", "node:net", "node:stream", "node:zlib"];

const STATIC_IMPORT = /^(?:import|export) (?!type )(?:[\w\s{},*]+ from )?"([^"]+)"/gm;
const DYNAMIC_IMPORT = /\bimport\("(\.[^"]+)"\)/g;
const SOURCE = /^(main\.ts|worker\.ts|src\/)/;

export const loading: Check = (tree) => [
  ...loadedEarly(tree, ENTRIES, OPTIONAL, "even if it is not configured; use import()"),
  ...loadedEarly(tree, STORAGE_THREAD, HEAVY, "into every storage thread"),
  ...loadedEarly(tree, PLAIN_BROKER, LATE, "into every broker; use src/platform/late_modules.ts"),
  ...unlisted(tree),
];

function* loadedEarly(tree: Tree, entries: string[], unwanted: string[], says: string) {
  const imports = Map.groupBy(search(tree, SOURCE, STATIC_IMPORT), ({ path }) => path);
  const loaded = new Set(entries);
  for (const path of loaded) {
    for (const { place, match: [, written] } of imports.get(path) ?? []) {
      const target = written.startsWith(".") ? resolve(path, written) : written;
      if (!unwanted.some((each) => target.startsWith(each))) loaded.add(target);
      else yield `${place} loads ${target} ${says}`;
    }
  }
}

function* unlisted(tree: Tree) {
  const names = IMPORTED_AT_START.map(bundledName);
  for (const { path, place, match: [, written] } of search(tree, SOURCE, DYNAMIC_IMPORT)) {
    const target = resolve(path, written);
    if (IMPORTED_AT_START.includes(target)) continue;
    if (path === "src/cli/main.ts") {
      yield `${place} makes every broker hold ${target}; add it to IMPORTED_AT_START`;
    } else if (names.includes(bundledName(target))) {
      yield `${place} imports ${target}, which has the name of a module in IMPORTED_AT_START`;
    }
  }
}
