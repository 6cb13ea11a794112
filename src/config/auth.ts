/** Resolves `broker.auth`, and decides which login sources a listener asks. */
import type { Block } from "./settings.ts";
import { LOGIN_SOURCES, type LoginSourceName } from "./table/auth.ts";

/** The settings of each configured login source. */
export interface AuthConfiguration {
  /** The configured sources, in the order in which they are asked. There is at least one. */
  readonly sources: readonly LoginSourceName[];
}

export function resolveAuth(broker: Block): AuthConfiguration | undefined {
  const sources = configuredSources(broker);
  if (sources.length === 0) return undefined;
  return {
    sources,
  };
}

/**
 * Returns the login sources that have a block in `broker.auth`. A block with an error counts too, so
 * that the checks do not also report that nobody can log in.
 */
export function configuredSources(broker: Block | undefined): readonly LoginSourceName[] {
  const auth = broker?.blocks.get("auth");
  return LOGIN_SOURCES.filter((name) => auth?.blocks.has(name) || auth?.refused(name));
}

/** Returns the login sources that a listener asks, in order. */
export function sourcesAt(
  listener: Block | undefined,
  broker: Block | undefined,
): readonly LoginSourceName[] {
  const all = configuredSources(broker);
  if (!listener?.settings.has("login_sources")) return all;
  return all.filter((name) => listener.texts("login_sources").includes(name));
}
