/** Lets the run-time users log in, and tells the broker when one of their logins no longer holds. */
import type { Problem } from "../../platform/problem.ts";
import type { Family } from "../../platform/exposition.ts";
import type { PreparedReload } from "../../config/prepared_reload.ts";
import type { Lapse } from "../login.ts";
import { NOT_CHECKED } from "../password_checker.ts";
import { type Credential, PasswordFile } from "../password_file.ts";
import { NO_RIGHTS } from "../rights.ts";
import type {
  Identity,
  LoginAttempt,
  LoginRights,
  LoginSource,
  SourceAnswer,
  SourceHost,
} from "../source.ts";
import { UserDirectory } from "./directory.ts";
import { DISABLED, lapseOfMark, markOf, markWithClientId } from "./mark.ts";
import { UserStore } from "./store.ts";
import { rightsOfUser, type StoredUser } from "./user.ts";

const SHADOWED: Lapse = { why: "a password file has the name of this user", userRemains: true };

/** @throws Error if the stored users cannot be read */
export async function openUsers(host: SourceHost): Promise<UserSource> {
  const { access, configuration, context, providers } = host;
  const { storage, maxUsers } = configuration.auth!.users!;
  const { clock, timers, log } = context;
  const store = await UserStore.open(providers.get(storage)!);
  const directory = await UserDirectory.load(store, {
    maxUsers,
    clock,
    timers,
    log,
    inPasswordFile: (name) => host.inPasswordFile(name),
    roles: () => access.acl?.document.roles,
    changed: (name, before) => source.changed(name, before),
  });
  log.info("run-time users", { provider: storage, users: directory.size });
  const source: UserSource = new UserSource(directory, host, maxUsers);
  source.warn();
  return source;
}

export class UserSource implements LoginSource {
  /** The names of the users who are in a password file too, and of those with an unknown role. */
  readonly #troubled = { shadowed: new Set<string>(), unknownRoles: new Set<string>() };

  /** The names of removed users for whom a session or a binding may have cached empty rules. */
  readonly #withoutRights = new Set<string>();

  constructor(
    readonly directory: UserDirectory,
    private readonly host: SourceHost,
    readonly maxUsers: number,
  ) {}

  get checkBytes(): number {
    return this.directory.checkBytes;
  }

  knows(name: string): boolean {
    return this.directory.get(name) !== undefined;
  }

  async check({ user: name, password, clientId, gone }: LoginAttempt): Promise<SourceAnswer> {
    const user = this.directory.get(name);
    if (user === undefined) return { answer: "unknown" };
    // A disabled user's password is checked too, so that timing does not tell who is disabled.
    const verdict = await this.host.checker.check(fileOf(user), name, password, gone);
    if (verdict === "busy" || verdict === "gone" || verdict === "no memory") {
      return { answer: "unavailable", cause: NOT_CHECKED[verdict] };
    }
    if (verdict !== "right") {
      const cause = verdict === "wrong" ? "the password is wrong" : "the user has no password";
      return { answer: "refuse", cause };
    }
    // The user may have been changed while the password was checked.
    const mark = markOf(user, clientId);
    const lapse = this.lapse({ user: name, passwordMark: mark });
    return lapse === undefined ? { answer: "admit", mark } : { answer: "refuse", cause: lapse.why };
  }

  async pretendToCheck({ password, gone }: LoginAttempt): Promise<void> {
    // The checker takes as long for a name that a file lacks as for the file's first user.
    const [first] = this.directory.values();
    await this.host.checker.check(fileOf(first), "", password, gone);
  }

  withClientId(login: Identity, clientId: string | undefined): Identity {
    return { ...login, passwordMark: markWithClientId(login.passwordMark ?? "", clientId) };
  }

  lapse({ user, passwordMark = "" }: Identity): Lapse | undefined {
    return lapseOfMark(passwordMark, this.directory.get(user)) ??
      (this.isShadowed(user) ? SHADOWED : undefined);
  }

  lapseOfProved(name: string): Lapse | undefined {
    return this.directory.get(name)?.disabled && !this.isShadowed(name) ? DISABLED : undefined;
  }

  rightsOf(name: string): LoginRights | undefined {
    const user = this.directory.get(name);
    if (user !== undefined) return rightsOfUser(user);
    this.#withoutRights.add(name);
    return NO_RIGHTS;
  }

  /** Cached rules are dropped only if the change makes some of them wrong. */
  changed(name: string, before: StoredUser | undefined): Promise<void> {
    const roles = (user: StoredUser | undefined) => JSON.stringify(user?.roles);
    const stale = before === undefined
      ? this.#withoutRights.has(name)
      : roles(before) !== roles(this.directory.get(name));
    if (stale) this.#withoutRights.clear();
    return this.host.userChanged(name, stale);
  }

  /** Returns the hash of a new password. It waits for its turn among the logins. */
  hash(password: Uint8Array): Promise<string | undefined> {
    return this.host.checker.hash(password);
  }

  /** Undefined if there is no ACL file. */
  roles(): ReadonlyMap<string, unknown> | undefined {
    return this.host.access.acl?.document.roles;
  }

  /** Returns true if a password file has the name too. That file is asked first. */
  isShadowed(name: string): boolean {
    return this.host.inPasswordFile(name);
  }

  reread(): PreparedReload {
    return { apply() {}, report: () => this.warn() };
  }

  /** Finds and logs the users who conflict with the files. Only a start or a reload adds any. */
  warn(): void {
    const { log } = this.host.context;
    const { shadowed, unknownRoles } = this.#troubled;
    shadowed.clear();
    unknownRoles.clear();
    for (const { name } of this.directory.values()) {
      if (this.isShadowed(name)) shadowed.add(name);
      if (this.#unknownRolesOf(name).length > 0) unknownRoles.add(name);
    }
    const [hidden] = shadowed;
    const [roleless] = unknownRoles;
    if (hidden !== undefined) {
      log.warn("a password file has the name of a run-time user, and is asked first", {
        first: hidden,
        users: shadowed.size,
      });
    }
    if (roleless !== undefined) {
      log.warn("run-time users have roles that the ACL file does not define", {
        first: roleless,
        role: this.#unknownRolesOf(roleless)[0],
        users: unknownRoles.size,
      });
    }
  }

  #unknownRolesOf(name: string): string[] {
    return this.directory.unknownRoles(this.directory.get(name)?.roles ?? []);
  }

  problems(): Problem[] {
    const { shadowed, unknownRoles } = this.#troubled;
    for (const name of shadowed) {
      if (this.knows(name)) break;
      shadowed.delete(name);
    }
    for (const name of unknownRoles) {
      if (this.#unknownRolesOf(name).length > 0) break;
      unknownRoles.delete(name);
    }
    return [
      shadowed.size > 0 && "A password file has the name of a run-time user; remove one of them",
      unknownRoles.size > 0 && "Run-time users have roles that the ACL file does not define",
      this.directory.unrestored.size > 0 &&
      "Storage failed at a change of a user, and a restart could enable or change that user",
    ].filter((text) => text !== false).map((text) => ({
      kind: "users",
      severity: "warning",
      subject: "",
      text,
    }));
  }

  get families(): readonly Family<unknown>[] {
    const { directory } = this;
    return [{
      name: "saguin_users",
      type: "gauge",
      labels: [],
      help: "Run-time users, including disabled ones.",
      samples: (_scrape, add) => add(directory.size),
    }, {
      name: "saguin_user_changes_total",
      type: "counter",
      labels: ["outcome"],
      help: "Changes of run-time users that were stored, or that storage failed to keep.",
      samples: (_scrape, add) => {
        for (const [outcome, count] of Object.entries(directory.changes)) add(count, outcome);
      },
    }];
  }
}

/** Returns the user as the password checker takes it. Without a hash, the check takes as long. */
function fileOf(user: StoredUser | undefined): PasswordFile {
  const credentials = new Map<string, Credential>();
  if (user?.hash) credentials.set(user.name, { hash: user.hash, scopes: undefined, line: 0 });
  return new PasswordFile("", credentials, false);
}
