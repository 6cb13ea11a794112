/** Says where on this machine the providers keep their data. */
import { providersInUse } from "../config/providers_in_use.ts";
import type { Configuration, ProviderConfiguration } from "../config/configuration.ts";

export function inUse(configuration: Configuration): ProviderConfiguration[] {
  return [...providersInUse(configuration)].map((name) =>
    configuration.storage.providers.get(name)!
  );
}

export function placeOf(provider: ProviderConfiguration): string | undefined {
  if (provider.type === "sqlite") return provider.filePath;
  return provider.type === "memory" ? provider.snapshotDir : undefined;
}

export function realPath(path: string | undefined): string | undefined {
  return path === undefined ? undefined : ifReachable(() => Deno.realPathSync(path));
}

/** Many places are guesses. One that is missing or closed must not stop a start. */
export function ifReachable<T>(look: () => T): T | undefined {
  try {
    return look();
  } catch {
    return undefined;
  }
}
