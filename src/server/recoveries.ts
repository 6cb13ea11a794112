/** Connects the providers that have `on_damage: salvage` to the process. */
import type { Context } from "../broker/context.ts";
import type { Configuration, ProviderConfiguration } from "../config/configuration.ts";
import { behindLinks } from "../platform/files.ts";
import { errorText, type Log } from "../platform/log/log.ts";
import { SALVAGE_WORKER } from "../storage/backup/names.ts";
import { obstacleAtStart, readHistory } from "../storage/recovery/history.ts";
import { Recovery, SalvageInterrupted } from "../storage/recovery/recovery.ts";
import type { SalvageNews, SalvageRequest } from "../storage/recovery/worker.ts";
import type { RightAtRisk } from "../storage/salvage/report.ts";
import { openLeavingNoFile, pragma } from "../storage/sqlite/workers/connection.ts";
import { inUse } from "./places.ts";
import type { Services } from "./services/services.ts";
import type { Signals } from "./signals.ts";
import { editSchema } from "../storage/sqlite/tables/index_list.ts";
import { SELECT_USERS } from "../storage/notes.ts";

const PROGRESS_EVERY_MS = 5_000;

export function makeRecoveries(
  configuration: Configuration,
  { log, timers }: Context,
  { features }: Services,
  stop: Signals,
  spawn: (name: string) => Worker,
): Map<string, Recovery> {
  const recoveries = new Map<string, Recovery>();
  for (const settings of inUse(configuration)) {
    if (settings.type !== "sqlite" || settings.onDamage !== "salvage") continue;
    const [provider, path] = [settings.name, behindLinks(settings.filePath)];
    const rights = rightsIn(configuration, provider);
    const recovery = new Recovery({
      provider,
      path,
      holdsUsers: rights.includes("users"),
      log,
      timers,
      salvage: (target) => salvageOn(spawn(SALVAGE_WORKER), { path, target, rights }, log, stop),
      foresee: () => foresee(path, rights),
      restart: (why) => stop.fail(why),
      isCutOff: () =>
        [...features.bridges?.problems() ?? []].some(({ severity }) => severity !== "warning"),
    });
    recoveries.set(provider, recovery);
  }
  return recoveries;
}

/** Returns true if a start would salvage this damaged database, as far as a quick look can tell. */
export function wouldSalvage(
  configuration: Configuration,
  provider: ProviderConfiguration,
): boolean {
  if (provider.type !== "sqlite" || provider.onDamage !== "salvage") return false;
  const path = behindLinks(provider.filePath);
  return !obstacleAtStart(path, readHistory(path)) &&
    !foresee(path, rightsIn(configuration, provider.name));
}

function rightsIn({ auth, amqp }: Configuration, provider: string): RightAtRisk[] {
  const rights: RightAtRisk[] = ["token_keys"];
  if (auth?.users?.storage === provider) rights.push("users");
  if (amqp?.storage === provider) rights.push("amqp_permissions");
  return rights;
}

/** A broker that stopped for a salvage which is then refused might never start again. */
function foresee(path: string, rights: readonly RightAtRisk[]): string | undefined {
  let part = "the file's header";
  try {
    using database = openLeavingNoFile(path);
    // In this mode SQLite takes a truncated file and a damaged schema. Nothing is written.
    editSchema(database, () => {
      pragma(database, "user_version");
      part = "the stored users or permissions";
      if (rights.includes("users")) database.prepare(SELECT_USERS).all();
      if (rights.includes("amqp_permissions")) {
        database.prepare("SELECT * FROM saguin_amqp_definition").all();
      }
    });
  } catch (error) {
    return `${part} cannot be read: ${errorText(error)}`;
  }
}

function salvageOn(
  worker: Worker,
  request: SalvageRequest,
  log: Log,
  stop: Signals,
): Promise<string> {
  let saidAt = performance.now();
  return new Promise<string>((resolve, reject) => {
    stop.requested.then(() => reject(new SalvageInterrupted()));
    worker.onerror = (event) => {
      event.preventDefault();
      reject(new Error(event.message));
    };
    worker.onmessage = ({ data }: MessageEvent<SalvageNews>) => {
      if ("lost" in data) resolve(data.lost);
      else if ("error" in data) reject(new Error(data.error));
      else if (performance.now() - saidAt >= PROGRESS_EVERY_MS) {
        saidAt = performance.now();
        log.info("the salvage goes on", { path: request.path, step: data.step });
      }
    };
    worker.postMessage(request);
  }).finally(() => worker.terminate());
}
