/** Keeps a plain `--check-config` from waiting for servers that this machine cannot reach. */
import type { PostgresqlProviderConfiguration } from "../../../config/configuration.ts";
import type { ServerAddress } from "../../../config/values/postgresql_url.ts";
import { connectTcp } from "../../../platform/net/connect.ts";
import { Unanswered } from "../../contract/stored_data.ts";

const REACH_MS = 1_000;

/** RFC 2606 reserves these names for examples, such as those of the manual. */
const EXAMPLE = /\.example\.?$/i;

/**
 * Returns the provider with only the servers that accept a connection at once, and with the default
 * limit for a login.
 * @throws Unanswered if there is no such server
 */
export async function withinReach(
  provider: PostgresqlProviderConfiguration,
): Promise<PostgresqlProviderConfiguration> {
  const { url } = provider;
  const accepted = await Promise.all(url.servers.map(accepts));
  const servers = url.servers.filter((_, i) => accepted[i]);
  if (servers.length === 0) throw new Unanswered("no server accepts a connection");
  const parameters = new Map(url.parameters);
  parameters.delete("connect_timeout");
  return { ...provider, url: { ...url, servers, parameters } };
}

export async function accepts({ host, port }: ServerAddress): Promise<boolean> {
  if (host.startsWith("/")) return true;
  if (EXAMPLE.test(host)) return false;
  const socket = await connectTcp(host, port, AbortSignal.timeout(REACH_MS)).catch(() => undefined);
  socket?.destroy();
  return socket !== undefined;
}
