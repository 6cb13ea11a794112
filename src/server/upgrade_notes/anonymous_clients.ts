import type { Acl } from "../../auth/acl/acl.ts";
import type { UserEntry } from "../../auth/acl/file/document.ts";
import {
  aclSectionOf,
  listenersOfClients,
  namesEveryClient,
  usesVariables,
} from "../../config/closed_listeners.ts";
import type { Configuration, MqttListenerConfiguration } from "../../config/configuration.ts";
import { storedAmqpOwners } from "./amqp_owners.ts";
import type { UpgradeNote, UpgradeSite } from "./note.ts";

/** 0.9.0 admitted everybody at an MQTT listener without logins. It refused to start any other. */
export function* anonymousListenerNotes(
  { configuration, settings, credentials: { acl } }: UpgradeSite,
): Iterable<UpgradeNote> {
  for (const listener of configuration.mqtt.listeners) {
    if (listener.kind === "unix" || !listener.lacksConsent) continue;
    const rights = acl?.at(listener.name);
    if (rights && rights.document.anonymous === undefined && !entryOfAll(rights)) continue;
    const { path, address } = listener;
    yield {
      loss: `Clients without a login can no longer connect to ${path} (${address.text})`,
      ...usesVariables(configuration, settings.overrides.variables)
        ? { how: "set", line: "SAGUIN_BROKER__MQTT__ALLOW_ANONYMOUS=true" }
        : { how: `add to ${path} in ${configuration.file}`, line: "allow_anonymous: true" },
    };
  }
}

/** 0.9.0 gave clients without a name the entry `*`, unless the ACL file had `anonymous`. */
export function* anonymousRoleNotes(
  { configuration, credentials: { acl } }: UpgradeSite,
): Iterable<UpgradeNote> {
  if (acl === undefined) return;
  for (const [rights, listeners] of namelessListeners(configuration, acl)) {
    const entry = entryOfAll(rights);
    if (rights.document.anonymous !== undefined || entry === undefined) continue;
    const { clientIds, limits, pattern } = entry;
    const roles = JSON.stringify(entry.roles.map(({ name }) => name));
    const where = rights === acl ? "the top level" : `listeners.${listeners[0].name}`;
    yield {
      loss: `Clients without a name at ${listeners.map(({ path }) => path).join(" and ")} ` +
        `no longer get the roles of "${pattern.text}"`,
      how: `add to ${where} of ${acl.document.file}` +
        (limits === undefined ? "" : `, with the limits of "${pattern.text}" beside the roles`),
      line: clientIds === undefined && limits === undefined
        ? `anonymous: ${roles}`
        : `anonymous: {roles: ${roles}${
          clientIds ? `, client_ids: ${JSON.stringify(clientIds)}` : ""
        }}`,
    };
  }
}

/** What such clients have bound routes with their rights, even if no listener admits them any more. */
export async function anonymousBindingNotes(site: UpgradeSite): Promise<UpgradeNote[]> {
  const { configuration, credentials: { acl } } = site;
  if (configuration.amqp === undefined || acl === undefined) return [];
  const entry = entryOfAll(acl);
  if (acl.document.anonymous !== undefined || entry === undefined) return [];
  // `anonymousRoleNotes` then gives the line.
  if (namelessListeners(configuration, acl).has(acl)) return [];
  const { declared, bound } = await storedAmqpOwners(site);
  const routing = [...bound, ...declared.filter(({ passesOn }) => passesOn)];
  if (!routing.some(({ owner }) => owner === "")) return [];
  return [{
    loss:
      "Stored bindings and dead-letter routes that clients without a name once made no longer " +
      `get the roles of "${entry.pattern.text}", so their queues miss messages. The line below ` +
      "lets nobody log in",
    how: `add to the top level of ${acl.document.file}`,
    line: `anonymous: ${JSON.stringify(entry.roles.map(({ name }) => name))}`,
  }];
}

/** Groups the listeners that admitted clients without a name by the assignments that hold there. */
function namelessListeners(configuration: Configuration, acl: Acl) {
  return Map.groupBy(
    listenersOfClients(configuration).filter((it) => admittedNameless(it, configuration)),
    (listener) => acl.at(aclSectionOf(listener)),
  );
}

function entryOfAll({ document }: Acl): UserEntry | undefined {
  return document.entries.find(({ pattern, roles }) => pattern.matches("") && roles.length > 0);
}

function admittedNameless(listener: MqttListenerConfiguration, { auth }: Configuration): boolean {
  const asksEmqx = listener.loginSources?.includes("http") && auth?.http?.dialect === "emqx";
  return !namesEveryClient(listener) &&
    Boolean(listener.allowAnonymous || listener.lacksConsent || asksEmqx);
}
