/** Opens a provider's data for the notes. It waits for no server twice, and for none without a limit. */
import { storedUsers } from "../../auth/users/inspect.ts";
import type { StoredUser } from "../../auth/users/user.ts";
import { type StoredData, Unanswered } from "../../storage/contract/stored_data.ts";
import { type DatabaseConfiguration, openStored } from "../../storage/opening/open_stored.ts";
import { withinReach } from "../../storage/postgresql/client/reach.ts";
import type { SiteProviders, UpgradeSite } from "./note.ts";

/** @throws Unanswered if no server of the provider answers */
export async function openSiteData(
  { unanswered }: SiteProviders,
  provider: DatabaseConfiguration,
): Promise<StoredData> {
  if (unanswered?.includes(provider.name)) {
    throw new Unanswered(`no server of provider ${provider.name} answers`);
  }
  const reached = provider.type === "sqlite" ? provider : await withinReach(provider);
  return await openStored(reached, { anyRole: true });
}

export function runTimeUsers(site: UpgradeSite): Promise<Map<string, StoredUser>> {
  return storedUsers(site.configuration, site.readFile, (provider) => openSiteData(site, provider));
}
