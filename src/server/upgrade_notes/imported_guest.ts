import { dirname, resolve } from "node:path/posix";
import { LOOPBACK_USER } from "../../amqp/definitions/users.ts";
import { isLoopback } from "../../config/values/address.ts";
import { forShell } from "../../platform/text/for_shell.ts";
import type { UpgradeNote, UpgradeSite } from "./note.ts";
import { openSiteData } from "./site_data.ts";

/** Imported passwords count only at a listener without other logins, and without an ACL file. */
export async function importedGuestNotes(site: UpgradeSite): Promise<UpgradeNote[]> {
  const { amqp, auth, file, mqtt, storage } = site.configuration;
  if (amqp === undefined || auth !== undefined || mqtt.aclFile !== undefined) return [];
  const listeners = amqp.listeners.filter(({ address, allowAnonymous, passwordFile }) =>
    allowAnonymous && passwordFile === undefined && !isLoopback(address)
  );
  const provider = storage.providers.get(amqp.storage)!;
  if (listeners.length === 0 || provider.type === "memory") return [];
  await using data = await openSiteData(site, provider);
  const sql = "SELECT name FROM saguin_amqp_definition WHERE kind = 'user' ORDER BY name";
  const users = await Array.fromAsync(data.rows("saguin_amqp_definition", sql), ([it]) => `${it}`);
  if (!users.includes(LOOPBACK_USER)) return [];
  const passwords = resolve(dirname(file), "amqp.passwd");
  const paths = listeners.map(({ path }) => path).join(" and ");
  return [{
    loss: `The imported user ${LOOPBACK_USER} can no longer log in from other machines`,
    // The password file takes the place of every imported password.
    how: `add password_file: ${passwords} to ${paths}, and give each imported user its password`,
    line: users.map((user) => `saguin --passwd add ${forShell(passwords)} ${forShell(user)}`)
      .join("\n"),
  }];
}
