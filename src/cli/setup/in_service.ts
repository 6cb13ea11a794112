/**
 * The steps that run in a copy of the service's unit, with its user, variables and sandbox. Their
 * operands are the service's own arguments. The script sees no exit code there, so a step that
 * succeeds ends with the line `passed`.
 */
import { setTimeout as delay } from "node:timers/promises";
import type { Configuration } from "../../config/configuration.ts";
import { NO_FILE, variablesOf } from "../../config/defaults/overrides.ts";
import { loadConfiguration } from "../../config/load.ts";
import { reason } from "../../config/walk.ts";
import { visible } from "../../platform/text/visible.ts";
import { listenersOf } from "../../server/dry_run/ports.ts";
import { demandWritable, unwritableFolders } from "../../server/folders.ts";
import type { UpgradeSite } from "../../server/upgrade_notes/note.ts";
import { readArguments } from "../arguments.ts";
import { health } from "../health.ts";
import { type Dependencies, main } from "../main.ts";
import { upgradeFacts } from "./upgrade_facts.ts";

/** After this time, the script looks whether the service still runs, and asks again. */
const HEALTH_ROUND_MS = 3_000;
const HEALTH_PAUSE_MS = 100;

type ServiceWork = (
  configuration: Configuration,
  on: Dependencies,
  flags: readonly string[],
) => Promise<boolean>;

export function inService(work: ServiceWork) {
  return async (operands: readonly string[], given: Dependencies): Promise<number> => {
    const command = readArguments(operands);
    if ("refusal" in command) throw new Error(`the unit's ExecStart=: ${command.refusal}`);
    if (command.kind !== "config") throw new Error("the unit's ExecStart= starts no broker");
    const variables = variablesOf(Deno.env.toObject());
    const { file = variables.SAGUIN_CONFIG ?? NO_FILE, port, data } = command;
    const on = { ...given, options: { ...given.options, overrides: { variables, port, data } } };
    const loading = loadConfiguration(file, on.options, true);
    if ("findings" in loading) throw new Error(loading.findings.trimEnd());
    const flags = [...port ? ["--port", port] : [], ...data ? ["--data", data] : []];
    if (!await work(loading.configuration, on, flags)) return 1;
    on.stdout("passed\n");
    return 0;
  };
}

/** `--check-config` cannot fail for a folder, because its user may not be the broker's. This can. */
export const checkSite: ServiceWork = async (configuration, on, flags) => {
  const upgradeNotes = async (site: UpgradeSite) => {
    on.stdout(await upgradeFacts(site));
    return "";
  };
  const unwritable = unwritableFolders(configuration);
  if (unwritable.length > 0) {
    // The owner should hear of everything at once.
    const quiet = { ...on, stdout() {}, stderr() {}, dryRunStart: undefined };
    await main([`--check-config=${configuration.file}`, ...flags], { ...quiet, upgradeNotes });
    throw new Error(unwritable.join("\n"));
  }
  for (const provider of configuration.storage.providers.values()) {
    if (provider.type !== "sqlite" || !provider.backupMayFail || !provider.backupDir) continue;
    try {
      demandWritable(provider.backupDir);
    } catch (error) {
      const why = `${visible(provider.backupDir)}: ${reason(error)}`;
      on.stderr(`warning: backups fail while the service cannot write ${why}\n`);
    }
  }
  const argv = [`--check-config=${configuration.file}`, "--strict", ...flags];
  return await main(argv, { ...on, upgradeNotes }) === 0;
};

/** Like `checkSite`, while another broker still has the ports. */
export const checkFiles: ServiceWork = async (configuration, on, flags) => {
  const unwritable = unwritableFolders(configuration);
  if (unwritable.length > 0) throw new Error(unwritable.join("\n"));
  return await main([`--check-config=${configuration.file}`, ...flags], on) === 0;
};

/** Once the broker is healthy, prints a line `listener PROTOCOL tls|plain PORT HOST` for each port. */
export const awaitHealth: ServiceWork = async (configuration, on) => {
  const end = performance.now() + HEALTH_ROUND_MS;
  let why = "";
  while (await health(configuration, { stdout: on.stdout, stderr: (text) => why = text }) !== 0) {
    if (performance.now() > end) throw new Error(why.replace(/^saguin: /, "").trimEnd());
    await delay(HEALTH_PAUSE_MS);
  }
  for (const { protocol, listener } of listenersOf(configuration)) {
    if (listener.kind === "unix") continue;
    const { kind, tls, address: { port, host } } = listener;
    const name = kind === "ws" ? "WebSocket" : protocol;
    on.stdout(`listener ${name} ${tls ? "tls" : "plain"} ${port} ${host}\n`);
  }
  return true;
};
