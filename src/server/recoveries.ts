/** Connects each SQLite provider's answer to damage to the process. */
import type { Context } from "../broker/context.ts";
import type { Configuration, ProviderConfiguration } from "../config/configuration.ts";
import { behindLinks } from "../platform/files.ts";
import { errorText, type Log } from "../platform/log/log.ts";
import { SALVAGE_WORKER } from "../storage/backup/names.ts";
import { obstacleAtStart, readHistory } from "../storage/damage/recovery/history.ts";
import { Recovery, SalvageInterrupted } from "../storage/damage/recovery/recovery.ts";
import type { RecoveryRequest, SalvageNews } from "../storage/damage/recovery/worker.ts";
import { rightAgainstReset, type RightAtRisk } from "../storage/damage/salvage/report.ts";
import { showsDamage } from "../storage/sqlite/errors/damage.ts";
import { isEmptied } from "../storage/damage/files/log_file.ts";
import { openLeavingNoFile, pragma } from "../storage/sqlite/workers/connection/connection.ts";
import { inUse } from "./places.ts";
import type { Services } from "./services/services.ts";
import type { Signals } from "./signals.ts";
import { editSchema } from "../storage/sqlite/tables/index_list.ts";
import { USER_NOTES } from "../storage/notes/rows.ts";
import { FileSystemFailure } from "../storage/damage/files/blocks.ts";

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
    if (settings.type !== "sqlite") continue;
    const provider = settings.name;
    const path = behindLinks(settings.filePath);
    const rights = rightsIn(configuration, provider);
    const resets = settings.onDamage === "salvage_or_reset";
    const run = (request: RecoveryRequest) => runOn(spawn(SALVAGE_WORKER), request, log, stop);
    const recovery = new Recovery({
      provider,
      path,
      holdsUsers: rights.includes("users"),
      keeps: settings.onDamage === "keep",
      log,
      timers,
      salvage: (target) => run({ path, target, rights, resets }),
      isSound: () => run({ path }).then(() => true, falseIfDamaged),
      wouldReset: () => resets && canReset(path, rights),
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
  if (provider.type !== "sqlite" || provider.onDamage === "keep") return false;
  const path = behindLinks(provider.filePath);
  const rights = rightsIn(configuration, provider.name);
  const isReset = provider.onDamage === "salvage_or_reset" && canReset(path, rights);
  return !obstacleAtStart(path, readHistory(path), isReset) && (isReset || !foresee(path, rights));
}

/** The salvage that follows a failed check reports what is wrong. */
function falseIfDamaged(error: unknown): false {
  if (error instanceof SalvageInterrupted || error instanceof FileSystemFailure) throw error;
  return false;
}

/** Returns true if not even the header can be read, and nobody could gain a right by a reset. */
function canReset(path: string, rights: readonly RightAtRisk[]): boolean {
  if (rightAgainstReset(rights) !== undefined) return false;
  try {
    if (isEmptied(path)) return true;
    using database = openLeavingNoFile(path);
    editSchema(database, () => pragma(database, "user_version"));
    return false;
  } catch (error) {
    return showsDamage(error);
  }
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
      if (rights.includes("users")) {
        database.prepare("SELECT payload FROM latest_values WHERE channel = ?").all(USER_NOTES);
      }
      if (rights.includes("amqp_permissions")) {
        database.prepare("SELECT * FROM saguin_amqp_definition").all();
      }
    });
  } catch (error) {
    return `${part} cannot be read: ${errorText(error)}`;
  }
}

function runOn(
  worker: Worker,
  request: RecoveryRequest,
  log: Log,
  stop: Signals,
): Promise<string> {
  let saidAt = performance.now();
  let hasBegun = false;
  return new Promise<string>((resolve, reject) => {
    stop.requested.then(() => reject(new SalvageInterrupted()));
    worker.onerror = (event) => {
      event.preventDefault();
      // A check whose thread cannot load its code has found nothing. A later crash may be of damage.
      reject(new (hasBegun || "target" in request ? Error : FileSystemFailure)(event.message));
    };
    worker.onmessage = ({ data }: MessageEvent<SalvageNews>) => {
      hasBegun = true;
      if ("lost" in data) resolve(data.lost);
      else if ("error" in data) {
        reject(new (data.isOfFileSystem ? FileSystemFailure : Error)(data.error));
      } else if ("unreadable" in data) {
        log.warn("a salvage has met a bad sector", { path: request.path, error: data.unreadable });
      } else if (performance.now() - saidAt >= PROGRESS_EVERY_MS) {
        saidAt = performance.now();
        log.info("the salvage goes on", { path: request.path, step: data.step });
      }
    };
    worker.postMessage(request);
  }).finally(() => worker.terminate());
}
