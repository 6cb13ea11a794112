/** Finds out whether 0.9.0 or an earlier release wrote a site's data. It takes no lock. */
import type { ProviderConfiguration } from "../../config/configuration.ts";
import { providersInUse } from "../../config/providers_in_use.ts";
import { Unanswered, Unreadable } from "../../storage/contract/stored_data.ts";
import { UntouchedDirectory } from "../../storage/snapshot/dry_run.ts";
import { BODY_AT, VERSION_AT } from "../../storage/snapshot/encoding/format.ts";
import { isSnapshotFile, LOCK_FILE } from "../../storage/snapshot/files/file_names.ts";
import { isReadOnly } from "../../storage/sqlite/errors/result_codes.ts";
import type { SiteProviders } from "./note.ts";
import { openSiteData } from "./site_data.ts";

/** The versions that 0.9.0 wrote. */
const LAST_EARLIER = { sqlite: 22, postgresql: 2, memory: 24 };

/**
 * The version of a provider's data. It is 0 without data, and for faults that the rest of the check
 * reports. It is `unknown` if data is there but does not show it, and `unreached` without a server.
 */
type StoredVersion = number | "unknown" | "unreached";

export async function storedVersions(
  site: SiteProviders,
): Promise<Map<ProviderConfiguration, StoredVersion>> {
  const { configuration } = site;
  const versions = new Map<ProviderConfiguration, StoredVersion>();
  for (const name of providersInUse(configuration)) {
    const provider = configuration.storage.providers.get(name)!;
    versions.set(provider, await versionOf(site, provider));
  }
  return versions;
}

/**
 * Data that does not show its release counts as earlier, because a needless note does less harm than a
 * missing one. Later data anywhere shows that the upgrade is over.
 */
export function ageOfData(
  versions: ReadonlyMap<ProviderConfiguration, StoredVersion>,
): "earlier" | "later" | "none" {
  let age: "earlier" | "none" = "none";
  for (const [{ type }, version] of versions) {
    if (typeof version === "number" && version > LAST_EARLIER[type]) return "later";
    if (version !== 0 && version !== "unreached") age = "earlier";
  }
  return age;
}

export async function hasEarlierData(site: SiteProviders): Promise<boolean> {
  return ageOfData(await storedVersions(site)) === "earlier";
}

async function versionOf(
  site: SiteProviders,
  provider: ProviderConfiguration,
): Promise<StoredVersion> {
  if (provider.type === "memory") {
    if (provider.snapshotDir === undefined) return 0;
    return await snapshotVersion(provider.snapshotDir)
      .catch((error) => isReadOnly(error) ? "unknown" : 0);
  }
  const isSqlite = provider.type === "sqlite";
  try {
    await using data = await openSiteData(site, provider);
    try {
      if (!(await data.tables()).includes("meta")) return 0;
      const [[version]] = await data.select(
        isSqlite ? "SELECT user_version FROM pragma_user_version" : "SELECT version FROM meta",
      );
      return Number(version);
    } catch (error) {
      const fault = data.explain(error);
      if (fault instanceof Unanswered) return "unreached";
      // A server may refuse this release the very login that it allowed the earlier one.
      return !isSqlite || fault instanceof Unreadable ? "unknown" : 0;
    }
  } catch (error) {
    if (!isSqlite) return "unreached";
    return isReadOnly(error) ? "unknown" : 0;
  }
}

/** The newest file counts, because that of a removed channel is never written again. */
async function snapshotVersion(folder: string): Promise<number | "unknown"> {
  const names = await new UntouchedDirectory(folder).list();
  const files = names.filter(isSnapshotFile);
  // A broker writes its first snapshots when it stops.
  if (files.length === 0) return names.includes(LOCK_FILE) ? "unknown" : 0;
  return files.reduce((newest, name) => {
    const header = new Uint8Array(BODY_AT);
    using file = Deno.openSync(`${folder}/${name}`);
    file.readSync(header);
    return Math.max(newest, new DataView(header.buffer).getUint32(VERSION_AT, true));
  }, 0);
}
