/** Gives `--check-config` the warnings about settings that a start would log. */
import { inspectUsers } from "../../auth/users/inspect.ts";
import { hasIgnoredRoles, ignoredRolesWarning } from "../../auth/users/user.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { ConfigurationPair } from "../../config/in_force.ts";
import { readNamedFile } from "../../platform/files.ts";
import { settingWarnings } from "./settings.ts";

export async function warningsForCheck(loaded: ConfigurationPair): Promise<string[]> {
  const warnings = await settingWarnings(loaded);
  return [...warnings.map(({ text }) => text), ...await ofIgnoredRoles(loaded.configuration)];
}

/** A running broker has its users in memory, and warns of them whenever they change. */
async function ofIgnoredRoles(configuration: Configuration): Promise<string[]> {
  if (configuration.auth?.users === undefined || configuration.mqtt.aclFile !== undefined) {
    return [];
  }
  // `--strict` lists the data that cannot be read. Without it, such data gives no finding.
  const users = await inspectUsers(configuration, readNamedFile).catch(() => undefined);
  const [first, ...others] = users?.values().filter(hasIgnoredRoles) ?? [];
  if (first === undefined) return [];
  const more = others.length === 0 ? "" : ` and ${others.length} more`;
  return [ignoredRolesWarning(`the run-time user ${first.name}${more}`)];
}
