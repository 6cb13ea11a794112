/**
 * Finds the settings that are valid, but do not do what their writer expects. `--check-config`, the
 * log of a start and the page's "Needs attention" all show what is found here.
 */
import { providersInUse } from "../../config/providers_in_use.ts";
import { GATEWAY_PAGE_SIZE } from "../../config/defaults/storage.ts";
import type { ConfigurationPair } from "../../config/in_force.ts";
import type { Block } from "../../config/settings.ts";
import type { LogFields } from "../../platform/log/log.ts";
import type { Problem } from "../../platform/problem.ts";
import { emptyProviders, unusedData } from "./unused_data.ts";

export interface SettingWarning {
  /** The constant text for the log. `text` is the sentence for the check and the page. */
  readonly message: string;
  readonly fields: LogFields;
  readonly text: string;
  /** Undefined for a warning that the page does not show. */
  readonly problem?: Pick<Problem, "kind" | "subject">;
}

/** The keys that only say where a provider is. A provider with no others may be a spare one. */
const LOCATION_KEYS = ["type", "file_path", "snapshot_dir", "url", "schema", "password_file"];

/**
 * Call it before the providers are opened, because opening creates their files.
 * @param readable the names of the providers to look into
 */
export async function settingWarnings(
  loaded: ConfigurationPair,
  readable: readonly string[] = [...providersInUse(loaded.configuration)],
): Promise<SettingWarning[]> {
  return [
    ...await ofUnusedData(loaded, readable),
    ...ofUnusedProviders(loaded),
  ];
}

export function problemsOf(warnings: readonly SettingWarning[]): Problem[] {
  return warnings.flatMap(({ problem, text }) =>
    problem === undefined ? [] : { ...problem, severity: "warning", text }
  );
}

async function ofUnusedData(
  loaded: ConfigurationPair,
  readable: readonly string[],
): Promise<SettingWarning[]> {
  const unused = unusedData(loaded).join(", ");
  if (unused === "") return [];
  return (await emptyProviders(loaded.configuration, readable)).map((name) => ({
    message: "a provider starts empty while stored data lies unused",
    fields: { provider: name, unused },
    text: `provider ${name} starts empty, while the data in ${unused} lies unused; to keep using ` +
      "that data, give the provider its place, or migrate it",
    problem: { kind: "unused_data", subject: name },
  }));
}

function ofUnusedProviders({ configuration, settings }: ConfigurationPair): SettingWarning[] {
  const used = providersInUse(configuration);
  return settings.block("broker").block("storage").list("providers").flatMap((provider) => {
    const { name } = provider;
    const keys = chosenKeys(provider).filter((key) => !LOCATION_KEYS.includes(key)).join(", ");
    if (used.has(name) || keys === "") return [];
    const inUse = configuration.session.storage;
    return {
      message: "a provider has settings but stores nothing",
      fields: { provider: name, settings: keys, in_use: inUse },
      text: `provider ${name} stores nothing, so its settings have no effect (${keys}); ` +
        `move them to provider ${inUse}, or name ${name} in a storage key`,
      problem: { kind: "unused_provider", subject: name },
    };
  });
}

/** A key that repeats its default asks for nothing. The small page size is written by the defaults. */
function chosenKeys(provider: Block): string[] {
  const defaults: Record<string, string> = { page_size: GATEWAY_PAGE_SIZE };
  return [...provider.settings].filter(([name, { key, written, text }]) =>
    written && text !== (defaults[name] ?? key.default)
  ).map(([name]) => name);
}
