/**
 * Implements `--setup-step NAME ARGUMENT...`, through which `saguin-setup` reads and writes YAML and
 * databases. The script and the executable are of one build, so the steps are no public interface,
 * and `--help` leaves them out.
 */
import { visible } from "../../platform/text/visible.ts";
import type { Dependencies } from "../main.ts";
import { inspectFromStep, restoreFromStep } from "./from/steps.ts";
import { awaitHealth, checkFiles, checkSite, inService } from "./in_service.ts";
import { inspectStep } from "./inspect.ts";
import { loginsStep } from "./logins.ts";
import { mosquittoDatabaseStep, mosquittoStep } from "./mosquitto/step.ts";
import { siteStep } from "./site.ts";
import { backUpForPackage, backUpForUpgrade, backUpSqlite } from "./upgrade_backup.ts";
import { waitingScopesStep } from "./waiting_scopes.ts";

/**
 * Prints its facts as lines of `NAME VALUE`, and returns the exit code.
 * @throws Error with a sentence for the user
 */
type SetupStep = (operands: readonly string[], on: Dependencies) => number | Promise<number>;

const STEPS: Readonly<Record<string, SetupStep>> = {
  inspect: inspectStep,
  site: siteStep,
  logins: loginsStep,
  check: inService(checkSite),
  "check-files": inService(checkFiles),
  health: inService(awaitHealth),
  backup: inService(backUpForUpgrade),
  "sqlite-backup": inService(backUpSqlite),
  "package-backup": inService(backUpForPackage),
  "waiting-scopes": waitingScopesStep,
  "from-inspect": inspectFromStep,
  "from-restore": restoreFromStep,
  // The next upgrade asks the old executable this. It fails in those that gave the rights of the notes.
  "has-no-implicit-rights": () => 0,
  mosquitto: mosquittoStep,
  "mosquitto-database": mosquittoDatabaseStep,
};

export async function setupStep(
  [name = "", ...operands]: readonly string[],
  on: Dependencies,
): Promise<number> {
  try {
    if (!Object.hasOwn(STEPS, name)) throw new Error("--setup-step is only for saguin-setup");
    // The service has none of the caller's variables.
    const options = { ...on.options, overrides: { variables: {} } };
    return await STEPS[name](operands, { ...on, options });
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    on.stderr(`saguin-setup: ${error.message.split("\n").map(visible).join("\n")}\n`);
    return 1;
  }
}
