/**
 * Builds saguin's acl.yaml from mosquitto's ACL files, and from those mosquitto.conf settings that
 * saguin expresses as ACL rules.
 */
import { quoted } from "../platform/text/visible.ts";
import { covers, intersects } from "../topics/filter.ts";
import { AclFile, type AclLine, CLOUD_FILTERS, ruleOf } from "./acl_file.ts";
import type { Section } from "./installation.ts";
import type { MosquittoListener } from "./listeners.ts";
import type { MosquittoImport } from "./move.ts";
import type { AccessPlugin, PluginPermissions } from "./plugins/plugin.ts";
import { AclRoles } from "./roles.ts";

const ALERTS = "$SYS/alerts/#";

interface ConvertedRule {
  readonly topic?: string;
  readonly allow?: readonly string[];
  readonly deny?: readonly string[];
}

export class TranslatedAcl {
  /** False if mosquitto restricted no client. acl.yaml is then written, but not enabled. */
  restricted = false;
  readonly document: object;
  /** True if a client may subscribe to a filter of which it may read only a part. */
  readonly narrows: boolean;
  /** True if `hideAlerts` has found a role that would read more than it did. */
  revealsAlerts = false;
  readonly #roles = new AclRoles();
  readonly #ofPlugins = new Map<AccessPlugin | undefined, PluginPermissions>();

  constructor(
    listeners: readonly MosquittoListener[],
    private readonly broker: Section,
    private readonly move: MosquittoImport,
    private readonly systemTopics: boolean,
  ) {
    for (const [plugin, own] of Map.groupBy(listeners, ({ plugin }) => plugin)) {
      if (plugin === undefined) continue;
      this.#ofPlugins.set(
        plugin,
        plugin.permissions(own, {
          roles: this.#roles,
          systemTopics,
          everything: () => this.#everything(),
          features: (section) => this.#deniedFeatures(section),
        }),
      );
    }
    // Dynamic security refuses a filter that is too wide, and an ACL file of mosquitto accepts it.
    this.narrows = listeners.some(({ plugin, aclFile }) =>
      aclFile !== undefined || (this.#ofPlugins.get(plugin)?.narrows ?? true)
    );
    for (const { plugin, section } of this.narrows ? listeners : []) {
      if (plugin === undefined || plugin.source?.name !== "users") continue;
      move.note(
        section.head,
        "accepts every filter, also one that dynamic security refused, and delivers only what the client may read; some rules need this, see wide_filters in acl.yaml",
      );
    }
    const all = new Map(listeners.map((listener) => [listener.name, this.#assign(listener)]));
    for (const { section } of this.restricted ? listeners.filter(isOpen) : []) {
      move.note(
        section.head,
        `has no ACL file, but acl.yaml is in force, and # matches no topic that begins with $; add a rule to the role everything for such topics other than ${
          CLOUD_FILTERS.join(", ")
        }`,
      );
    }
    const [first] = all.values();
    const alike = new Set(
      all.values().map((each) => JSON.stringify([each.anonymous, ...each.users])),
    );
    this.document = {
      wide_filters: this.narrows ? "narrow" : "refuse",
      shared_client_ids: ["*"],
      roles: this.#roles.all,
      ...alike.size === 1 ? first : { listeners: all },
    };
  }

  /**
   * Alerts reveal readings, topics and client ids, which a rule for mosquitto's `$SYS/#` did not. So
   * only a role that reads every topic keeps them. A denial would get a client's `$SYS/#` refused
   * unless filters are narrowed.
   */
  hideAlerts(): void {
    const roles = this.#roles.all as Map<string, readonly ConvertedRule[]>;
    const hasDenials = [...roles.values()].flat().some(({ deny }) => deny?.includes("read"));
    for (const [name, rules] of roles) {
      const read = rules.flatMap(({ topic, allow }) =>
        topic && allow?.includes("read") ? topic : []
      );
      if (read.includes("#") && (name === "everything" || !hasDenials)) continue;
      if (!read.some((filter) => intersects(filter, ALERTS))) continue;
      if (this.narrows) roles.set(name, [...rules, { topic: ALERTS, deny: ["read"] }]);
      this.revealsAlerts = true;
    }
  }

  #assign(listener: MosquittoListener) {
    const { section } = listener;
    const plugin = this.#ofPlugins.get(listener.plugin);
    const aclFile = plugin?.ignoresAclFile?.(listener) ? undefined : listener.aclFile;
    const features = this.#deniedFeatures(section);
    const open = isOpen(listener);
    this.restricted ||= !open || features.length > 0;
    const file = aclFile &&
      this.move.read(
        aclFile,
        "nothing is granted",
        (path) => new AclFile(path, this.move, this.systemTopics),
      );
    if (file?.users.size && !listener.named) {
      this.move.note(
        section.head,
        "checks no password, and a name that is only typed counts for nothing here: its clients have the roles of anonymous; give it a password_file",
      );
    }
    const patterns = file?.patterns ?? [];
    const denials = patterns.filter(({ deny }) => deny);
    const common = [
      ...open
        ? this.#everything()
        : this.#roles.add("patterns", patterns.filter(({ deny }) => !deny).map(ruleOf)),
      ...features,
    ];
    const entry = (role: string, user: string, own: readonly AclLine[] = []) => {
      return [
        ...this.#roles.add(role, own.map(ruleOf)),
        ...common,
        ...this.#roles.add("denied", denials.flatMap((line) => this.#denial(line, user, own))),
      ];
    };
    const users = new Map(
      [...file?.users ?? []].map(([user, own]) => [user, entry(`user-${user}`, user, own)]),
    );
    users.set("*", entry("others", "", file?.unnamed.filter(({ deny }) => deny)));
    for (const [user, roles] of plugin?.users(listener) ?? []) {
      users.set(user, [...roles, ...features]);
    }
    const anonymous = plugin?.anonymous?.concat(features) ??
      entry("anonymous", "", file?.anonymous);
    return { users, anonymous };
  }

  /**
   * In mosquitto, a user's own `topic` lines override a `pattern deny` line. In saguin, a deny rule
   * always wins. So the deny rule is dropped if an own line allows all the denied topics. If it
   * allows only some of them, the rule stays and the difference is reported.
   */
  #denial(denial: AclLine, user: string, own: readonly AclLine[]): object[] {
    const denied = denial.filter.replaceAll("%u", () => user).replace(/[^/]*%c[^/]*/g, "+");
    const verbs = denial.verbs.filter((verb) => {
      const grants = own.filter((line) => !line.deny && line.verbs.includes(verb));
      if (grants.some(({ filter }) => covers(filter, denied))) return false;
      for (const { at } of grants.filter(({ filter }) => intersects(filter, denied))) {
        this.move.note(
          at,
          `loses its part under ${
            quoted(denial.filter)
          } to the deny of line ${denial.at.line}, which always wins here; narrow that rule in acl.yaml`,
        );
      }
      return true;
    });
    return verbs.length === 0 ? [] : [ruleOf({ ...denial, verbs })];
  }

  #everything(): string[] {
    return this.#roles.add("everything", [
      ...["#", ...CLOUD_FILTERS].map((topic) => ({ topic, allow: ["read", "write"] })),
      ...this.systemTopics ? [{ topic: "$SYS/#", allow: ["read"] }] : [],
    ]);
  }

  #deniedFeatures(listener: Section): string[] {
    const qos = listener.word("max_qos", "0", "1", "2") ?? "2";
    if (qos === "0") listener.note("max_qos", "is at least 1 here; let the clients ask for QoS 0");
    const deny = [
      ...this.broker.flag("retain_available") === false ? ["retained"] : [],
      ...qos === "2" ? [] : ["qos2"],
    ];
    return deny.length === 0
      ? []
      : this.#roles.add(`no-${deny.join("-")}`, [{ broker: "features", deny }]);
  }
}

function isOpen({ aclFile, rulesUnknown }: MosquittoListener): boolean {
  return aclFile === undefined && !rulesUnknown;
}
