/** Gives `--check-config` the warnings about settings that a start would log. */
import { inspectUsers } from "../../auth/users/inspect.ts";
import { hasIgnoredRoles, ignoredRolesWarning } from "../../auth/users/user.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { ConfigurationPair } from "../../config/in_force.ts";
import { readNamedFile } from "../../platform/files.ts";
import { formerChannelWarnings } from "./former_channels.ts";
import { settingWarnings } from "./settings.ts";

/** @param read the providers that the check could read. It does not try the others again. */
export async function warningsForCheck(
  loaded: ConfigurationPair,
  read: readonly string[],
): Promise<string[]> {
  const warnings = await settingWarnings(loaded, read);
  return [
    ...warnings.map(({ text }) => text),
    ...await formerChannelWarnings(loaded.configuration, read),
    ...await ofIgnoredRoles(loaded.configuration, read),
  ];
}

/** A running broker has its users in memory, and warns of them whenever they change. */
async function ofIgnoredRoles(
  configuration: Configuration,
  read: readonly string[],
): Promise<string[]> {
  const { auth, mqtt } = configuration;
  if (!auth?.users || !read.includes(auth.users.storage) || mqtt.aclFile !== undefined) return [];
  // Data that cannot be read gives no finding.
  const users = await inspectUsers(configuration, readNamedFile).catch(() => undefined);
  const [first, ...others] = users?.values().filter(hasIgnoredRoles) ?? [];
  if (first === undefined) return [];
  const more = others.length === 0 ? "" : ` and ${others.length} more`;
  return [ignoredRolesWarning(`the run-time user ${first.name}${more}`)];
}
