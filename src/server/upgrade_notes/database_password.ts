import type { PostgresqlProviderConfiguration } from "../../config/configuration.ts";
import { providersInUse } from "../../config/providers_in_use.ts";
import { type ServerAddress, serverText } from "../../config/values/postgresql_url.ts";
import { PostgresqlConnection } from "../../storage/postgresql/client/connection.ts";
import {
  guardsPassword,
  PasswordWithheld,
} from "../../storage/postgresql/client/password_guard.ts";
import { accepts } from "../../storage/postgresql/client/reach.ts";
import type { NoteFinder, UpgradeNote } from "./note.ts";

/** Replicas are tried too, because the broker needs them after a failover. */
export const databasePasswordNotes: NoteFinder = async ({ configuration, unanswered }) => {
  const notes: UpgradeNote[] = [];
  for (const name of providersInUse(configuration)) {
    const provider = configuration.storage.providers.get(name)!;
    if (provider.type !== "postgresql" || unanswered?.includes(name)) continue;
    const { servers, parameters } = provider.url;
    const withheld = await Promise.all(servers.map((server) => getsNoPassword(server, provider)));
    const named = servers.filter((_, i) => withheld[i]).map(serverText).join(" and ");
    if (named === "") continue;
    notes.push({
      loss: `The broker can no longer log in to PostgreSQL at ${named}, which uses neither SCRAM ` +
        "nor a certificate that can be verified. The line below lets the network see the password " +
        "or its MD5 hash, so better switch the server to scram-sha-256",
      how: `append to the url of the provider ${name}`,
      line: `${parameters.size > 0 ? "&" : "?"}sslmode=prefer`,
    });
  }
  return notes;
};

async function getsNoPassword(
  server: ServerAddress,
  provider: PostgresqlProviderConfiguration,
): Promise<boolean> {
  if (!guardsPassword(server, provider.url) || !await accepts(server)) return false;
  // The URL could allow a login to take for ever.
  const parameters = new Map(provider.url.parameters);
  parameters.delete("connect_timeout");
  const target = { ...provider, url: { ...provider.url, parameters } };
  try {
    await (await PostgresqlConnection.logIn(server, target, {})).end();
    return false;
  } catch (error) {
    // The earlier release would meet any other fault too.
    return error instanceof PasswordWithheld;
  }
}
