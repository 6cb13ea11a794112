/**
 * Implements the setting `broker.standby`: at startup, the broker waits until no other broker is
 * using any of its storage providers.
 */
import type { Log } from "../platform/log.ts";
import type { Provider } from "../storage/contract.ts";
import { removePidFile, writePidFile } from "./pid_file.ts";

/**
 * Waits until this broker has locked all its storage providers. Every broker locks them in the same
 * order, so two brokers cannot deadlock. Returns false if a stop was requested while waiting.
 */
export async function standBy(
  providers: ReadonlyMap<string, Provider>,
  pidFile: string | undefined,
  stopAsked: Promise<unknown>,
  log: Log,
): Promise<boolean> {
  const stop = new AbortController();
  stopAsked.then(() => stop.abort());
  if (pidFile !== undefined) writePidFile(pidFile);
  log.info("the broker stands by until its storage is free", { pid: Deno.pid });
  try {
    for (const name of [...providers.keys()].sort()) {
      await providers.get(name)!.standBy?.(stop.signal);
    }
  } catch (error) {
    if (!stop.signal.aborted) throw error;
    log.info("the broker has stopped");
    return false;
  } finally {
    if (pidFile !== undefined) removePidFile(pidFile);
  }
  log.info("the broker takes over");
  return true;
}
