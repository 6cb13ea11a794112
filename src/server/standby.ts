/**
 * Implements the setting `broker.standby`: at startup, the broker waits until no other broker is
 * using any of its storage providers. Without the setting, the broker waits only for the lease of a
 * broker that has gone.
 */
import { storesOf } from "../broker/broker.ts";
import type { Configuration } from "../config/configuration.ts";
import type { Log } from "../platform/log.ts";
import type { Provider } from "../storage/contract.ts";
import { removePidFile, writePidFile } from "./pid_file.ts";

/**
 * Waits until this broker has locked all its storage providers. Returns false if a stop was
 * requested while waiting.
 */
export async function standBy(
  providers: ReadonlyMap<string, Provider>,
  configuration: Configuration,
  stopAsked: Promise<unknown>,
  log: Log,
): Promise<boolean> {
  const { pidFile } = configuration;
  if (pidFile !== undefined) writePidFile(pidFile);
  log.info("the broker stands by until its storage is free", { pid: Deno.pid });
  try {
    const take: Take = (provider, stop) =>
      provider.standBy?.(stop, storesOf(configuration, provider.name));
    if (!await takeEach(providers, take, stopAsked, log)) return false;
  } finally {
    if (pidFile !== undefined) removePidFile(pidFile);
  }
  log.info("the broker takes over");
  return true;
}

/**
 * Waits until the leases of a killed broker have ended. A broker that is not a standby calls this.
 * Returns false if a stop was requested while waiting.
 */
export function awaitLeases(
  providers: ReadonlyMap<string, Provider>,
  stopAsked: Promise<unknown>,
  log: Log,
): Promise<boolean> {
  return takeEach(providers, (provider, stop) => provider.awaitLease?.(stop), stopAsked, log);
}

type Take = (provider: Provider, stop: AbortSignal) => Promise<void> | undefined;

/**
 * Calls `take` for each provider. Every broker uses the same order, so two brokers cannot deadlock.
 * If the wait ends early, the leases that this broker has taken are released.
 */
async function takeEach(
  providers: ReadonlyMap<string, Provider>,
  take: Take,
  stopAsked: Promise<unknown>,
  log: Log,
): Promise<boolean> {
  const stop = new AbortController();
  stopAsked.then(() => stop.abort());
  try {
    for (const name of [...providers.keys()].sort()) await take(providers.get(name)!, stop.signal);
    return true;
  } catch (error) {
    for (const provider of providers.values()) if (provider.awaitLease) await provider.abandon();
    if (!stop.signal.aborted) throw error;
    log.info("the broker has stopped");
    return false;
  }
}
