/**
 * Translates mosquitto's dynamic security plugin. Its clients become run-time users, and its roles
 * and groups become roles of acl.yaml.
 *
 * mosquitto asks the plugin first. It asks its password file about a name for which the plugin has
 * no password, and its ACL file where the plugin has no matching rule and no default that allows.
 */
import { readHash } from "../../passwords/hash.ts";
import { userFault } from "../../passwords/user_fault.ts";
import { type StoredUser, withNewId } from "../../auth/users/user.ts";
import { quoted } from "../../platform/text/visible.ts";
import { AclFile, type AclLine, isEntryName } from "../acl_file.ts";
import type { MosquittoListener } from "../listeners.ts";
import { type MosquittoImport, readText, type Remark } from "../move.ts";
import { type Passwords, usableHashes } from "../passwords.ts";
import { type DynsecClient, type DynsecFile, readDynsec } from "./dynsec_file.ts";
import { DynsecRoles } from "./dynsec_roles.ts";
import type { Fallback, RuleDifference } from "./dynsec_rules.ts";
import type { AccessPlugin, AclOutput, PluginOptions, PluginPermissions } from "./plugin.ts";

/** A note about a rule names this many of the clients concerned, and counts the others. */
const NAMED_CLIENTS = 5;

/** The default of `broker.auth.users.max_users`. */
const USUAL_MOST_USERS = 100_000;

export class Dynsec implements AccessPlugin {
  static readonly besidePasswordFile = true;
  readonly admitsAnonymous = true;
  readonly source;
  readonly #names: ReadonlySet<string>;

  private constructor(
    private readonly file: DynsecFile,
    private readonly path: string,
    private readonly head: Remark,
    private readonly move: MosquittoImport,
  ) {
    this.#names = new Set(file.clients.map(({ name }) => name));
    const wanted = 2 * file.clients.length;
    const keys = wanted > USUAL_MOST_USERS ? { max_users: wanted } : {};
    this.source = { name: "users", keys } as const;
  }

  static read(options: PluginOptions, move: MosquittoImport): Dynsec | undefined {
    const at = options.line("config_file");
    // The first password is in the file by now.
    options.line("password_init_file");
    return at && move.read(at, "none of its clients is let in", (path) => {
      const file = readDynsec(
        readText(path),
        (line, what) =>
          move.note(
            { file: path, line, key: "dynamic security", value: "" },
            `ignores ${what} and so does the move`,
          ),
      );
      return new Dynsec(file, path, options.section.head, move);
    });
  }

  passwordFile(passwords: Passwords, original: Remark | undefined): string | undefined {
    // The broker asks a password file first, so it must not have the plugin's names.
    return original && passwords.copy(original, this.#names);
  }

  permissions(listeners: readonly MosquittoListener[], output: AclOutput): PluginPermissions {
    const { file, move } = this;
    const roles = new DynsecRoles(file, output.roles, output.systemTopics);
    const aclFile = this.#common(
      listeners.map(({ aclFile }) => aclFile),
      (path) => new AclFile(path, move, output.systemTopics),
    );
    const hashes = this.#common(
      listeners.map(({ passwordFile }) => passwordFile),
      (path) => usableHashes(path, move),
    );
    const ofListeners = listeners.map(({ section }) => output.features(section));
    const features = [...new Set(ofListeners.flat())];
    if (ofListeners.some((own) => own.join() !== features.join())) {
      move.note(
        this.head,
        "has clients whose roles hold on all listeners, with the lowest max_qos",
      );
    }
    const concerned = new Map<RuleDifference, string[]>();
    const rolesOf = (client: Pick<DynsecClient, "name" | "roles" | "groups">) => {
      const assigned = roles.assign(client, aclFile && fallbackOf(aclFile, client.name));
      for (const difference of assigned.differences) {
        concerned.getOrInsert(difference, []).push(client.name);
      }
      return assigned.roles;
    };
    const byName = new Map<string, readonly string[]>();
    for (const client of file.clients) {
      const own = rolesOf(client);
      const user = this.#user(client, [...own, ...features], hashes?.get(client.name));
      if (user !== undefined) move.users.set(user.name, user);
      if (isEntryName(client.name)) byName.set(client.name, user?.disabled === false ? own : []);
    }
    const groups = file.anonymousGroup === undefined ? [] : [file.anonymousGroup];
    const anonymous = listeners.some(({ keys }) => keys.allow_anonymous)
      ? rolesOf({ name: "", roles: [], groups })
      : [];
    this.#report(roles, concerned);
    return {
      narrows: roles.narrows,
      anonymous,
      // A certificate gives a name without a password, so no run-time user logs in with it.
      users: ({ namedByCertificate }) => namedByCertificate ? byName : new Map(),
    };
  }

  /** Reads a file of mosquitto that the plugin passes on to, if all its listeners have the same. */
  #common<T>(lines: readonly (Remark | undefined)[], read: (path: string) => T): T | undefined {
    const { move } = this;
    if (new Set(lines.map((line) => line && move.path(line))).size === 1) {
      return lines[0] && move.read(lines[0], "it does not count for dynamic security", read);
    }
    for (const line of lines.filter((line) => line !== undefined)) {
      move.note(
        line,
        "does not count for the clients of dynamic security, which are the same on all its listeners; give them what they need by the routes for users",
      );
    }
  }

  /** @param otherHash the hash that mosquitto's password file has for the same name */
  #user(
    client: DynsecClient,
    roles: string[],
    otherHash: string | undefined,
  ): StoredUser | undefined {
    const { name, clientId, disabled } = client;
    const note = (says: string) => this.#note(client.line, `client ${quoted(name)} ${says}`);
    const locked = { name, roles, disabled: true };
    const nameFault = userFault(locked);
    if (nameFault !== undefined) {
      return note(`is left out: ${nameFault}; add it under another name`);
    }
    const fault = client.repeated
      ? "it is in the file twice, and versions of mosquitto differ in which entry counts"
      : userFault({ ...locked, clientId });
    if (fault !== undefined) {
      note(`is disabled and has no password: ${fault}; set a password and enable it`);
      return withNewId(locked);
    }
    let hash = client.hash ?? otherHash;
    const read = hash === undefined ? undefined : readHash(hash);
    if (read !== undefined && "fault" in read) {
      hash = note(`cannot log in: it ${read.fault.split(";")[0]}; set a new password for it`);
    }
    return withNewId({ name, hash, disabled, roles, clientId });
  }

  #report(roles: DynsecRoles, concerned: ReadonlyMap<RuleDifference, readonly string[]>): void {
    const { file, move } = this;
    move.note(
      this.head,
      "is replaced by run-time users and the roles of acl.yaml, and nothing answers on $CONTROL; to manage the users, write broker.operations and give an operator the scope /v1/users",
    );
    for (const { rule, says } of roles.rules.differences) {
      this.#note(rule.line, `${rule.named} ${says}`);
    }
    const alike = Map.groupBy(concerned, ([{ rule, says }]) => `${rule.named} ${says}`);
    for (const [text, all] of alike) {
      const names = [...new Set(all.flatMap(([, names]) => names))];
      const shown = names.slice(0, NAMED_CLIENTS).map((name) => name ? quoted(name) : "anonymous");
      const more = names.length > NAMED_CLIENTS ? ` and ${names.length - NAMED_CLIENTS} more` : "";
      this.#note(all[0][0].rule.line, `${text} (clients: ${shown.join(", ")}${more})`);
    }
    for (const { name, line, acls, wildcards } of file.roles) {
      const role = `role ${quoted(name)}`;
      if (!wildcards) {
        this.#note(line, `${role} forbids wildcards, which is not kept: its topics stay the same`);
      }
      for (const { type, topic, allow } of acls) {
        if (type !== "subscribeLiteral" || !allow || !/[+#]/.test(topic)) continue;
        const says = "also accepts narrower filters here, which reach no other topic";
        this.#note(line, `${role}, ${type} allow ${quoted(topic)}, ${says}`);
      }
    }
    if (!file.defaults.unsubscribe) {
      this.#note(1, "defaultACLAccess unsubscribe is not kept: a client may always unsubscribe");
    }
    const { publishClientSend, publishClientReceive, subscribe } = file.defaults;
    if (publishClientSend || (publishClientReceive && subscribe)) {
      this.#note(
        1,
        "defaultACLAccess allows only those topics that begin with $ which acl.yaml lists; add others there",
      );
    }
  }

  #note(line: number, text: string): undefined {
    const [, key, says] = /^(\S+) (.*)/s.exec(text)!;
    return this.move.note({ file: this.path, line, key, value: "" }, says);
  }
}

/** mosquitto tries a user's own lines before the patterns, and in each the denials first. */
function fallbackOf(file: AclFile, user: string): Fallback {
  const isDenial = ({ deny }: AclLine) => deny;
  const own = user === ""
    ? file.anonymous
    : isEntryName(user)
    ? file.users.get(user) ?? []
    : file.unnamed.filter(isDenial);
  return [own, file.patterns].flatMap((lines) => [
    ...lines.filter(isDenial),
    ...lines.filter((line) => !isDenial(line)),
  ]);
}
