/** What a reload learns about the whole new file, also about the parts that wait for a restart. */
import { isDeepStrictEqual } from "node:util";
import { providersInUse } from "../../config/providers_in_use.ts";
import type { Configuration, ProviderConfiguration } from "../../config/configuration.ts";
import type { ConfigurationPair } from "../../config/in_force.ts";
import { tablesByName, timeColumnOf } from "../../config/ingest/table.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../config/walk.ts";
import type { Loss } from "../dry_run/losses.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { dryRunStorage } from "../dry_run/data.ts";
import { listenersOf, tryPorts } from "../dry_run/ports.ts";
import { logLosses, lossesIn } from "../dry_run/stored.ts";
import { readReferencedFiles } from "../referenced_files.ts";

/**
 * Warns of the rows and figures that the new file takes out of queries. Returns the tables whose new
 * time column would hide some, and which therefore wait for a restart.
 */
export async function tablesToHold(
  running: Configuration,
  now: Configuration,
  log: Log,
  by: "file" | "page" = "file",
): Promise<Set<string>> {
  const name = (running.ingest ?? now.ingest)!.storage;
  if (!providersInUse(running).has(name)) return new Set();
  const losses = await newLosses(running.storage.providers.get(name)!, running, now).catch(
    (error) => {
      log.warn("the stored tables were not compared with the file", { error: errorText(error) });
      return [];
    },
  );
  logLosses(losses, log, by === "file" ? now : undefined);
  const timeIn = ({ ingest }: Configuration, name: string) =>
    ingest?.tables.filter((table) => table.name === name).map(timeColumnOf).join();
  return new Set(
    losses.filter(({ table, ofTime }) => ofTime && timeIn(running, table) !== timeIn(now, table))
      .map(({ table }) => table),
  );
}

/** Leaves out what the running configuration has already put out of reach, such as a former table. */
async function newLosses(
  provider: ProviderConfiguration,
  running: Configuration,
  now: Configuration,
): Promise<Loss[]> {
  const isSameStorage = running.ingest?.storage === now.ingest?.storage;
  const before = tablesByName(isSameStorage ? running.ingest?.tables : []);
  const except = now.ingest?.tables.filter((table) =>
    isDeepStrictEqual(table, before.get(table.name))
  )
    .map(({ name }) => name);
  const losses = await lossesIn(provider, now, { except });
  const earlier = losses.length === 0 ? [] : await lossesIn(provider, running, { except });
  return losses.filter(({ says }) => !earlier.some((loss) => loss.says === says));
}

export async function warnOfRestart(
  running: Configuration,
  now: ConfigurationPair,
  log: Log,
): Promise<void> {
  const { findings } = await readReferencedFiles(now, DEFAULT_LOAD_OPTIONS.readFile);
  const { refusals, unread } = await dryRunStorage(now.configuration, { running });
  const own = listenersOf(running).map(({ listener }) =>
    listener.kind !== "unix" && listener.address.port
  );
  const ports = (await tryPorts(now.configuration)).flatMap(({ port, error }) =>
    error === undefined || error.cause instanceof Deno.errors.AddrInUse && own.includes(port!)
      ? []
      : [error]
  );
  for (const error of [findings.trim(), ...[...ports, ...refusals].map(errorText)]) {
    if (error === "") continue;
    log.warn("do not restart: the broker will not start with this file", {
      error: error.replace(/\n */g, " "),
      // The log cuts a long error, and with it the lines that it offers.
      advice: "saguin --check-config FILE --strict prints the whole error",
    });
  }
  for (const data of unread) log.info("a restart was not tried on some data", { data });
}
