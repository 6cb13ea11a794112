import type { Configuration } from "../config/configuration.ts";
import { providersInUse } from "../config/providers_in_use.ts";
import { withHeadStart } from "../platform/threads.ts";
import { workerName } from "../storage/sqlite/messaging/worker_name.ts";

/**
 * Lets SQLite's writer threads load their code while the main thread loads its own. They open no file
 * before their providers ask. Returns the `spawn` for the broker.
 */
export function startWriters(
  configuration: Configuration,
  spawn: (name: string) => Worker,
): (name: string) => Worker {
  const names = [...providersInUse(configuration)]
    .filter((name) => configuration.storage.providers.get(name)!.type === "sqlite")
    .map((name) => workerName("writer", name));
  // A standby broker may wait for days before it opens storage.
  return configuration.standby ? spawn : withHeadStart(spawn, names);
}
