/** The note about the run-time users whose `roles: []` 0.9.0 ignored for lack of an ACL file. */
import type { Configuration } from "../../config/configuration.ts";
import { shellWord } from "../../platform/text/for_shell.ts";
import type { UpgradeNote, UpgradeSite } from "./note.ts";
import { runTimeUsers } from "./site_data.ts";

export async function emptyRolesNotes(site: UpgradeSite): Promise<UpgradeNote[]> {
  const { configuration, credentials: { acl } } = site;
  if (configuration.auth?.users === undefined) return [];
  const hadRights = (name: string) =>
    acl === undefined ||
    [undefined, ...acl.document.listeners.keys()].some((at) =>
      acl.at(at).entry(name)?.roles.length
    );
  const names = (await runTimeUsers(site)).values()
    .filter(({ name, askedNoRoles, disabled }) => askedNoRoles && !disabled && hadRights(name))
    .map(({ name }) => name).toArray();
  if (names.length === 0) return [];
  const had = acl === undefined
    ? "do everything"
    : "use the roles that the ACL file gives its name";
  const hasOperators = configuration.operations?.listeners[0]?.passwordFile !== undefined;
  const login = hasOperators ? "-u OPERATOR" : "-H 'Authorization: Bearer TOKEN'";
  const command = (name: string) =>
    `curl ${login} -H 'Content-Type: application/json' ` +
    `${changeRoute(configuration)} -d ${shellWord(JSON.stringify({ name, roles: null }))}`;
  return [{
    loss: `A run-time user that was given roles: [] could ${had}, and now has no rights. ` +
      `That applies to ${names.map((name) => JSON.stringify(name)).join(", ")}`,
    how: hasOperators
      ? "run with the name of an operator who has the scope /v1/users"
      : "run with the token of the page's link",
    line: names.map(command).join("\n"),
  }];
}

function changeRoute({ operations }: Configuration): string {
  const path = "/v1/users/change";
  const listener = operations?.listeners[0];
  if (listener === undefined) return `http://127.0.0.1:9883${path}`;
  if (listener.kind === "unix") {
    return `--unix-socket ${shellWord(listener.socket)} localhost${path}`;
  }
  const address = listener.address.text.replace(/^(0\.0\.0\.0|\[::\]|)(?=:\d+$)/, "127.0.0.1");
  return `${listener.tls ? "https" : "http"}://${address}${path}`;
}
