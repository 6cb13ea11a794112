/** Gives `--check-config` the warnings about settings that a start would log. */
import type { ConfigurationPair } from "../../config/in_force.ts";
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
  ];
}
