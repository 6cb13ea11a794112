import { isDeepStrictEqual } from "node:util";
import { packetTrace } from "../../broker/diagnostics/trace.ts";
import { waitingForRestart } from "../../config/changes.ts";
import type { Configuration } from "../../config/configuration.ts";
import { type ConfigurationPair, type ReloadRoom, settingsInForce } from "../../config/in_force.ts";
import type { PreparedReload } from "../../config/prepared_reload.ts";
import { resolve } from "../../config/resolve/resolve.ts";
import { retentionsOf } from "../../config/retention.ts";
import type { Settings } from "../../config/settings.ts";
import { type Loading, loadingConfiguration } from "../../config/load.ts";
import { NamedFiles } from "../../config/named_files.ts";
import type { MqttListener } from "../../mqtt/listeners/listener.ts";
import { Pace } from "../../platform/async/pace.ts";
import { inSlices } from "../../platform/async/steps.ts";
import { awaitFiles, withFiles } from "../../platform/file_timeouts.ts";
import { errorText, type Log, type LogfmtLog } from "../../platform/log/log.ts";
import { systemClock } from "../../platform/time/clock.ts";
import { EMPTY_FILE_BYTES } from "../../storage/sqlite/file/page_size.ts";
import { renewCertificates } from "../services/certificates.ts";

/** A warning lists at most this many of the changed keys that need a restart. */
const MOST_KEYS = 5;

/**
 * Prepares a configuration reload for one component: reads its new settings without applying them.
 *
 * @param now the whole new configuration, as read from the file
 * @param next the new configuration without the changes that need a restart
 * @param isConfirmed true if the page has asked whether the change may delete rows
 * @throws Error with one sentence naming the file or the listener; the component is then unchanged
 */
export type Prepare = (
  now: Configuration,
  next: Configuration,
  isConfirmed?: boolean,
) => PreparedReload | Promise<PreparedReload>;

export interface RunningSettings {
  inForce: ConfigurationPair;
  /** The settings that were last loaded, with those that wait for a restart. */
  written: Settings;
}

/**
 * Reads everything first, and applies the changes only if all of them are valid. It updates
 * `running`, and returns the keys that wait for a restart, or undefined if nothing was reloaded.
 */
export async function reload(
  running: RunningSettings,
  room: ReloadRoom,
  parts: readonly Prepare[],
  log: Log,
): Promise<readonly string[] | undefined> {
  const { file } = running.inForce.configuration;
  const options = {
    overrides: running.inForce.settings.overrides,
    emptyDatabaseBytes: EMPTY_FILE_BYTES,
  };
  let loading: Loading;
  try {
    loading = await withFiles((readFile) =>
      inSlices(loadingConfiguration(file, { ...options, readFile }))
    );
    if ("settings" in loading) {
      running.inForce.settings.secrets.addAll(loading.settings.secrets);
      await awaitFiles(new NamedFiles(loading.settings).paths);
    }
  } catch (error) {
    log.error("nothing was reloaded", { error: errorText(error) });
    return undefined;
  }
  if ("findings" in loading) {
    for (const { file: at, placedText: finding } of loading.faults) {
      log.error("the configuration is invalid", { file, finding, ...at !== file && { in: at } });
    }
    log.error("nothing was reloaded: the configuration is invalid", { file });
    return undefined;
  }
  // A failed copy leaves an empty file, and that file would remove every bridge.
  if (loading.settings.emptyFile && !running.inForce.settings.emptyFile) {
    log.error("nothing was reloaded", { error: `${file} is empty` });
    return undefined;
  }
  const old = running.inForce.configuration;
  const now = loading.configuration;
  const pace = new Pace(systemClock);
  const heldTables = isDeepStrictEqual(old.ingest, now.ingest)
    ? undefined
    : await (await import("./dry_run.ts")).tablesToHold(old, now, log);
  await pace.yieldIfDue();
  const settings = settingsInForce(running.inForce, loading, { ...room, heldTables });
  const next = resolve(settings, file);
  await pace.yieldIfDue();
  // This comparison comes first, so that it does not lengthen the pause in which the changes apply.
  const waiting = waitingForRestart(settings, loading.settings);
  await pace.yieldIfDue();
  const changes: PreparedReload[] = [];
  try {
    for (const prepare of parts) changes.push(await prepare(loading.configuration, next));
    for (const change of changes) await change.open?.();
  } catch (error) {
    log.error("nothing was reloaded", { error: now.files.hideNames(errorText(error), old.files) });
    return undefined;
  }
  const before = running.inForce;
  running.inForce = { settings, configuration: next };
  running.written = loading.settings;
  for (const change of changes) change.apply();
  await Promise.all(changes.map((change) => change.enforce?.(log)));
  log.info("reloaded; the changes apply now, unless a warning says that they need a restart", {
    file,
  });
  if (waiting.length > 0) {
    log.warn("a changed setting waits for a restart", {
      keys: waiting.length,
      first: waiting.slice(0, MOST_KEYS).join(","),
    });
    await (await import("./dry_run.ts")).warnOfRestart(next, loading, log);
  }
  logRetention(log, settings, before.settings);
  for (const change of changes) change.report(log);
  return waiting;
}

export function logRetention(log: Log, settings: Settings, before?: Settings): void {
  const known = new Set(before && retentionsOf(before).map((each) => JSON.stringify(each)));
  for (const each of retentionsOf(settings)) {
    if (known.has(JSON.stringify(each))) continue;
    log.info("how long data is kept", { [each.kind]: each.name, retention: each.says });
  }
}

/** Calls that arrive while `run` is in progress make it run once more afterwards. */
export function oneAtATime(run: () => Promise<void>, log: Log): () => void {
  let running = false;
  let asked = false;
  return async () => {
    asked = true;
    if (running) return;
    running = true;
    while (asked) {
      asked = false;
      await run().catch((error) =>
        log.error("a reload failed on an internal error", { error: errorText(error) })
      );
    }
    running = false;
  };
}

const LEVELS = ["debug", "info", "warn", "error"] as const;

/**
 * The reload itself is logged at the old or the new level, whichever is more verbose. This step
 * must be last, because it ends by switching to the new level.
 */
export function reloadLogLevel(log: LogfmtLog, from: Configuration): Prepare {
  let level = from.logLevel;
  return ({ logLevel }) => ({
    apply: () => log.setLevel(LEVELS.find((each) => each === level || each === logLevel)!),
    report: () => {
      log.info("log level", { from: level, to: logLevel });
      level = logLevel;
      log.setLevel(level);
      packetTrace.update();
    },
  });
}

export function reloadListener(listener: MqttListener): Prepare {
  const { name } = listener.configuration;
  return ({ mqtt }) => {
    const now = mqtt.listeners.find((other) => other.name === name);
    const certificates = renewCertificates("certificate", [
      { configuration: listener.configuration, renew: () => listener.renew(now) },
    ]);
    return {
      apply: certificates.apply,
      report: (log) => {
        certificates.report(log);
        if (listener.configuration.kind !== "ws" || now?.kind !== "ws") return;
        const { sameOrigin, allowedOrigins } = now;
        log.info("pages that may connect", {
          listener: name,
          same_origin: sameOrigin,
          allowed_origins: allowedOrigins.length,
        });
      },
    };
  };
}
