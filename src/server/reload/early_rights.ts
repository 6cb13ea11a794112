/**
 * A reload applies the ACL file at once, but a listener changes only at a restart. Rights that were
 * written for the changed listener must not reach the clients of the one that still runs.
 */
import type { Acl } from "../../auth/acl/acl.ts";
import type { Rule } from "../../auth/acl/file/document.ts";
import { aclSectionOf, listenersOfClients } from "../../config/closed_listeners.ts";
import type { Configuration, MqttListenerConfiguration } from "../../config/configuration.ts";

interface AclChange {
  readonly before: Acl | undefined;
  readonly after: Acl | undefined;
}

/**
 * @param now the configuration as it is written
 * @param next the configuration that is in force after the reload
 * @throws Error if the reload would give a listener's clients what the files do not give them
 */
export function refuseEarlyRights(
  now: Configuration,
  next: Configuration,
  { before, after }: AclChange,
): void {
  // Without an ACL file everybody had every right.
  if (before === undefined || after === undefined) return;
  const written = new Set(listenersOfClients(now).map(admissionOf));
  for (const listener of listenersOfClients(next)) {
    if (written.has(admissionOf(listener))) continue;
    const name = aclSectionOf(listener);
    const [was, is] = [before.at(name), after.at(name)];
    const gain = was !== before && is === after
      ? "its clients the roles of the other listeners"
      : listener.allowAnonymous && anonymousGains(was, is) && "its anonymous clients more rights";
    if (!gain) continue;
    throw new Error(
      `the change of ${listener.path} waits for a restart, and until then ${after.document.file} ` +
        `would give ${gain}; restart instead`,
    );
  }
}

/** Returns a text of all that decides who can come in at a listener. */
function admissionOf(listener: MqttListenerConfiguration): string {
  const { name, allowAnonymous, passwordFile, loginSources } = listener;
  const way = listener.kind === "unix"
    ? listener.socket
    : [listener.address.text, listener.tls?.requireCertificate];
  return JSON.stringify([name, allowAnonymous, passwordFile, loginSources, way]);
}

/** It compares rules as they are written, so a narrower rule in place of a wider one counts too. */
function anonymousGains(before: Acl, after: Acl): boolean {
  const textsOf = (acl: Acl, denials: boolean) =>
    new Set(
      acl.document.anonymous?.roles.flatMap(({ rules }) => rules)
        .filter((rule) => denies(rule) === denials)
        .map(({ place: _, ...rule }) => JSON.stringify(rule)),
    );
  const granted = textsOf(after, false);
  return !granted.isSubsetOf(textsOf(before, false)) ||
    granted.size > 0 && !textsOf(before, true).isSubsetOf(textsOf(after, true));
}

function denies(rule: Rule): boolean {
  return rule.kind === "features" || rule.kind === "topic" && rule.deny;
}
