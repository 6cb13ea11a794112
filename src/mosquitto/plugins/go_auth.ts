/**
 * Translates mosquitto-go-auth with its back ends `files` and `http`. The plugin admits a login, or
 * permits a topic, if any of its back ends does. Its other back ends are reported and admit nobody.
 */
import { quoted } from "../../platform/text/visible.ts";
import { AclFile, type AclLine, CLOUD_FILTERS, isEntryName, ruleOf } from "../acl_file.ts";
import type { MosquittoListener } from "../listeners.ts";
import type { MosquittoImport, Remark } from "../move.ts";
import type { Passwords } from "../passwords.ts";
import { type GoAuthCheck, httpKeys } from "./go_auth_http.ts";
import { hasherOf, readPasswords } from "./go_auth_passwords.ts";
import type { AccessPlugin, AclOutput, PluginOptions, PluginPermissions } from "./plugin.ts";

const CHECKS: readonly GoAuthCheck[] = ["user", "superuser", "acl"];

/** The nginx of Home Assistant's add-on has 64 connections, and needs two for each login. */
const ADD_ON_REQUESTS = 16;

/**
 * The back end of Home Assistant's add-on makes everybody a superuser, unless the add-on's option
 * `acl_file` is set. mosquitto.conf is the same in both cases, but only with that option does the
 * plugin's ACL file have rules.
 */
type AddOn = "open" | "restricted";

export class GoAuth implements AccessPlugin {
  static readonly besidePasswordFile = false;
  readonly admitsAnonymous = false;
  readonly source;
  readonly #http: ReturnType<typeof httpKeys>;
  /** The users of the plugin's password file, or undefined if it has no such file. */
  readonly #users: ReadonlyMap<string, string | undefined> | undefined;
  readonly #aclFile: Remark | undefined;
  /** The back end that alone decides about the names with a prefix such as `sensor_`. */
  readonly #prefixes: ReadonlyMap<string, string>;
  readonly #checksOfFiles: readonly GoAuthCheck[];
  /** The `*_register` option of each back end that is asked about more than logins. */
  readonly #registrations: readonly string[];

  private constructor(
    private readonly options: PluginOptions,
    private readonly backEnds: readonly string[],
    private readonly move: MosquittoImport,
  ) {
    this.#prefixes = this.#readPrefixes();
    this.#checksOfFiles = this.#checks("files");
    this.#registrations = backEnds
      .filter((name) => this.#checks(name).some((check) => check !== "user")).map(registerOption);
    this.#http = backEnds.includes("http")
      ? httpKeys(options, this.#checks("http"), move)
      : undefined;
    this.source = this.#http && { name: "http", keys: this.#http } as const;
    if (!backEnds.includes("files")) return;
    // Older versions of the plugin name these two options without `files_`.
    const passwords = options.line("files_password_path") ?? options.line("password_path");
    this.#aclFile = options.line("files_acl_path") ?? options.line("acl_path");
    const hasher = hasherOf(options);
    this.#users = passwords && (
      move.read(
        passwords,
        "its users are not let in",
        (path) => readPasswords(path, hasher, move),
      ) ??
        new Map()
    );
  }

  static read(options: PluginOptions, move: MosquittoImport): GoAuth | undefined {
    const backEnds = options.list("backends") ?? [];
    for (const name of backEnds.filter((name) => name !== "files" && name !== "http")) {
      const remedy = name === "jwt"
        ? "let the devices send the token as their password, and write broker.auth.jwt"
        : "put an HTTP service before it and write broker.auth.http, or add its users with saguin --passwd add";
      move.note(
        options.line("backends")!,
        `has ${
          quoted(name)
        }, which is not translated, so whoever it let in or permitted is refused; ${remedy}`,
      );
    }
    if (options.text("use_clientid_as_username") === "true") {
      return move.note(options.line("use_clientid_as_username")!, "has no counterpart");
    }
    if (!backEnds.includes("files") && !backEnds.includes("http")) return undefined;
    // Only a password file has hashes.
    if (!backEnds.includes("files")) hasherOf(options);
    // The log and the place of the cache are the broker's own.
    for (const name of ["log_level", "log_dest", "log_file", "cache_type", "cache_reset"]) {
      options.line(name);
    }
    return new GoAuth(options, backEnds, move);
  }

  passwordFile(passwords: Passwords): string | undefined {
    const users = this.#logins();
    if (users.size === 0 && this.#http !== undefined) return undefined;
    return passwords.write(this, () => users);
  }

  permissions(listeners: readonly MosquittoListener[], output: AclOutput): PluginPermissions {
    const { move } = this;
    const http = this.#http;
    const file = this.#checksOfFiles.includes("acl") && this.#aclFile
      ? move.read(
        this.#aclFile,
        "it grants nothing",
        (path) => new AclFile(path, move, output.systemTopics, "go-auth"),
      )
      : undefined;
    const addOn = this.#addOn(file);
    const deciders = new Map(
      listeners.map((listener) => [listener, this.#decider(listener.aclFile, addOn)]),
    );
    const byPlugin = (listener: MosquittoListener) => deciders.get(listener) === "plugin";
    if (http !== undefined && !listeners.every(byPlugin)) {
      // These answers would outrank mosquitto's ACL file. With them gone, they count on no listener.
      Object.assign(http, {
        superuser_url: undefined,
        acl_url: undefined,
        acl_cache_time: undefined,
      });
    }
    for (const { section, namedByCertificate } of http?.acl_url === undefined ? [] : listeners) {
      if (!namedByCertificate) continue;
      move.note(
        section.head,
        "names its clients by certificate, and the HTTP back end is not asked about those; give them roles in acl.yaml",
      );
    }
    this.#noteBackEnd(addOn);
    const users = listeners.some(byPlugin) ? this.#entries(file, addOn, output) : new Map();
    return {
      narrows: true,
      users: (listener) => byPlugin(listener) ? users : new Map(),
      ignoresAclFile: (listener) => deciders.get(listener) !== "acl_file",
    };
  }

  /**
   * Returns what decides about a listener's topics. mosquitto 2.0 asks its own ACL file and never the
   * plugin, and 2.1 asks the plugin and never that file. No file says which version ran.
   */
  #decider(
    aclFile: Remark | undefined,
    addOn: AddOn | undefined,
  ): "plugin" | "acl_file" | "neither" {
    const { move } = this;
    if (aclFile === undefined) return "plugin";
    // Only 2.1 takes that file as the option of a plugin, and only with 2.1 can the add-on restrict.
    if (aclFile.key !== "acl_file" || addOn === "restricted") {
      move.note(aclFile, "is passed over, because mosquitto asked only mosquitto-go-auth");
      return "plugin";
    }
    if (addOn === "open" || this.#filesPermitAll() || this.#registrations.length === 0) {
      move.note(
        aclFile,
        "decides alone about topics, as in mosquitto 2.0, so the back ends of the plugin are asked only about logins; mosquitto 2.1 ignored it, so remove the line and run the command again if you ran that version",
      );
      return "acl_file";
    }
    const lines = this.#registrations.map((name) => `auth_opt_${name} user`).join(" and ");
    move.note(
      aclFile,
      `decides alone about topics in mosquitto 2.0, and the plugin does in 2.1, so neither grants anything here; for 2.1 remove this line, for 2.0 add ${lines} below the plugin, and run the command again`,
    );
    return "neither";
  }

  #filesPermitAll(): boolean {
    return this.#checksOfFiles.includes("acl") && this.#aclFile === undefined &&
      this.backEnds.length === 1;
  }

  #entries(
    file: AclFile | undefined,
    addOn: AddOn | undefined,
    output: AclOutput,
  ): Map<string, readonly string[]> {
    const { move } = this;
    const { roles, systemTopics } = output;
    if (this.#filesPermitAll()) return new Map([["*", output.everything()]]);
    const role = (name: string, lines: readonly AclLine[]) =>
      roles.add(name, lines.flatMap((line) => withReserved(line, systemTopics)).map(ruleOf));
    const common = role("patterns", file?.patterns ?? []);
    const entries = new Map<string, readonly string[]>();
    for (const [user, lines] of file?.users ?? []) {
      // The plugin skips the lines of a user whom its password file does not have.
      if (this.#users?.has(user) === false || !this.#decides("files", user)) continue;
      entries.set(user, [...role(`user-${user}`, lines), ...common]);
    }
    const { superuser_url, acl_url } = this.#http ?? {};
    if (acl_url !== undefined && file !== undefined && addOn === undefined) {
      for (const { at, deny } of [file.patterns, ...file.users.values()].flat()) {
        if (deny) {
          move.note(at, "also outranks a yes of the HTTP back end here; narrow it in acl.yaml");
        }
      }
    }
    if (superuser_url !== undefined && addOn === "open") {
      for (const user of this.#logins().keys()) {
        if (isEntryName(user)) entries.set(user, output.everything());
      }
    }
    for (const [prefix, backEnd] of this.#prefixes) {
      if (backEnd !== "files" && isEntryName(prefix)) entries.set(`${prefix}_*`, []);
    }
    const unnamed = role("others", file?.unnamed.filter(({ deny }) => deny) ?? []);
    return entries.set("*", [...unnamed, ...common]);
  }

  /** Reports what the HTTP back end is no longer asked. */
  #noteBackEnd(addOn: AddOn | undefined): void {
    const { move, options } = this;
    const http = this.#http;
    if (http === undefined) return;
    const at = options.line("backends")!;
    if (addOn !== undefined) {
      Object.assign(http, { max_requests: ADD_ON_REQUESTS });
      move.note(
        options.line("http_host")!,
        "is the nginx of Home Assistant's add-on, which stops with the add-on; keep it running, or write the Supervisor's /auth as broker.auth.http.url with an X-Supervisor-Token in headers",
      );
      if (addOn === "open" && http.superuser_url !== undefined) {
        move.note(
          at,
          "has the shape of Home Assistant's add-on, whose back end makes everybody a superuser, so the users of the password file have the role everything; narrow that in acl.yaml",
        );
      }
      return;
    }
    if (this.#logins().size > 0) {
      move.note(
        at,
        "asked the HTTP back end about the users of the password file too, which does not happen here: they have only the file's password and the rules of acl.yaml; add there what the back end granted them",
      );
    }
  }

  /**
   * Recognizes Home Assistant's add-on by its fixed options and users. Its port is the only part
   * that varies.
   */
  #addOn(file: AclFile | undefined): AddOn | undefined {
    const written = ["host", "getuser_uri", "superuser_uri", "aclcheck_uri"]
      .map((name) => this.options.text(`http_${name}`));
    const isAddOn = written.join() === "127.0.0.1,/authentication,/superuser,/acl" &&
      ["homeassistant", "addons"].every((user) => this.#users?.has(user));
    if (!isAddOn || file === undefined) return undefined;
    return [file.patterns, ...file.users.values()].flat().length === 0 ? "open" : "restricted";
  }

  #logins(): Map<string, string> {
    const users = this.#checksOfFiles.includes("user") ? [...this.#users ?? []] : [];
    return new Map(
      users.flatMap(([user, hash]) =>
        hash !== undefined && this.#decides("files", user) ? [[user, hash] as const] : []
      ),
    );
  }

  /** Returns false if the plugin never asked a back end about exactly this name. */
  #decides(backEnd: string, user: string): boolean {
    const alone = this.#prefixes.get(/^([^_]+)_/.exec(user)?.[1] ?? "");
    return alone === undefined ||
      (alone === backEnd && this.options.text("strip_prefix") !== "true");
  }

  #checks(backEnd: string): GoAuthCheck[] {
    const registered = this.options.list(registerOption(backEnd)) ?? CHECKS;
    const superusers = this.options.text("disable_superuser") !== "true";
    return CHECKS.filter((check) =>
      this.backEnds.includes(backEnd) && registered.includes(check) &&
      (superusers || check !== "superuser")
    );
  }

  #readPrefixes(): Map<string, string> {
    const { options, backEnds, move } = this;
    const prefixes = options.list("prefixes");
    const strips = options.line("strip_prefix");
    if (options.text("check_prefix") !== "true" || prefixes?.length !== backEnds.length) {
      return new Map();
    }
    if (backEnds.includes("http")) {
      move.note(
        options.line("prefixes")!,
        "do not keep a name from the HTTP back end, which is asked about every name that the password file lacks; let it refuse the names with other prefixes",
      );
    }
    if (strips?.value === "true") {
      move.note(
        strips,
        "has no counterpart: the HTTP back end gets the whole name, and a user of the password file logs in only without the prefix",
      );
    }
    return new Map(prefixes.map((prefix, i) => [prefix, backEnds[i]]));
  }
}

function registerOption(backEnd: string): string {
  return `${backEnd === "postgres" ? "pg" : backEnd}_register`;
}

/** In the plugin, a wildcard also matches a first level that begins with `$`. */
function withReserved(line: AclLine, systemTopics: boolean): AclLine[] {
  const { filter, deny } = line;
  if (filter !== "#" && !(deny && filter.startsWith("+"))) return [line];
  const reserved = [...CLOUD_FILTERS, ...systemTopics ? ["$SYS/#"] : []]
    .map((each) => filter === "#" ? each : each.slice(0, -"/#".length) + filter.slice(1));
  return [line, ...reserved.map((each) => ({ ...line, filter: each }))];
}
