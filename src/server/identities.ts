import { AccessControl } from "../auth/acl/access.ts";
import {
  type Credentials,
  listenersWithoutIdentity,
  loadingCredentials,
  provesOtherwise,
} from "../auth/credentials.ts";
import { identify, provedName } from "../auth/identity.ts";
import { PasswordChecker } from "../auth/password_checker.ts";
import type { Configuration } from "../config/configuration.ts";
import { anonymousBeyondLoopback } from "../config/checks/listeners.ts";
import { Findings } from "../config/finding.ts";
import { DEFAULT_LOAD_OPTIONS } from "../config/walk.ts";
import type { Identify } from "../mqtt/handshake.ts";
import type { Log } from "../platform/log.ts";
import type { PreparedReload } from "./reload.ts";
import { inSlices } from "../platform/steps.ts";
import { type Lapse, lapseOf, LOGIN_REQUIRED, passwordMark, USER_REMOVED } from "../auth/login.ts";
import type { Login } from "../storage/contract.ts";
import type { MqttListener } from "../mqtt/listeners/listener.ts";
import { IMPLICIT_RIGHTS_HINT, rolesWithEveryAmqpName } from "../auth/acl/amqp_rules.ts";

/**
 * Holds the current users and permissions, from the password and ACL files as last loaded. The
 * process has one instance.
 */
export class Identities {
  /**
   * The password checker for all MQTT and AMQP listeners. It is shared so that one limit applies to
   * all password hashing.
   */
  readonly checker = new PasswordChecker();
  readonly access: AccessControl;
  #credentials: Credentials;
  /**
   * The credentials that were loaded at startup. The broker compares them with the current
   * credentials to see whether a reload has disabled anonymous access on a listener.
   */
  readonly #started: Credentials;

  /**
   * @param credentials the contents of the password and ACL files that `configuration` names. They
   *   must have loaded without errors.
   */
  constructor(
    private configuration: Configuration,
    credentials: Credentials,
    private readonly listeners: readonly MqttListener[] = [],
  ) {
    this.#credentials = this.#started = credentials;
    this.access = new AccessControl(configuration, credentials.acl, (login) => this.#lapse(login));
  }

  #lapse(login: Login): Lapse | undefined {
    const { listeners } = this.#credentials;
    const listener = this.listeners.find(({ configuration }) =>
      configuration.name === login.listener
    );
    if (listener !== undefined) {
      const isOpen = (of: Credentials) => of.listeners.get(login.listener)!.allowAnonymous;
      if (login.user === "" && isOpen(this.#started) && !isOpen(this.#credentials)) {
        return LOGIN_REQUIRED;
      }
      return lapseOf(login, listeners.get(login.listener)!, listener.trust);
    }
    // A stored session may name a listener that no longer exists. Its user stays valid as long as
    // another listener could authenticate that user.
    const known = login.user === "" || this.configuration.mqtt.listeners.some(provesOtherwise) ||
      listeners.values().some(({ passwords }) => passwords?.credentials.has(login.user));
    return known ? undefined : USER_REMOVED;
  }

  /** Returns the function that authenticates clients of the named MQTT listener. */
  at(listener: string): Identify {
    return async (claimed, gone) => {
      const access = this.#credentials.listeners.get(listener)!;
      const who = await identify(claimed, access, this.checker, gone);
      if ("refused" in who || provedName(claimed, access) !== undefined) return who;
      return { ...who, passwordMark: passwordMark(access, who.user) };
    };
  }

  /** The credentials that were loaded last, at start or by a reload. */
  get credentials(): Credentials {
    return this.#credentials;
  }

  /**
   * Warns if the ACL file has no AMQP rule for some users, because those users then get default
   * AMQP rights. It runs at startup and after a reload.
   */
  #warnOfSilence(log: Log): void {
    const roles = rolesWithEveryAmqpName(this.configuration, this.access.acl);
    for (const { role, everyTopic, write } of roles) {
      log.warn("acl_file has no amqp: rule, so a role has every AMQP queue and exchange", {
        role,
        write,
        every_topic: everyTopic,
      });
    }
    const { acl, implicitLimits } = this.access;
    if (acl === undefined || this.configuration.amqp === undefined) return;
    for (const role of acl.amqp.implicitBesideRules) {
      log.warn("a role has implicit AMQP rights while other users have rules", {
        role,
        hint: IMPLICIT_RIGHTS_HINT,
      });
    }
    const limited = implicitLimits.limitedIn(acl);
    if (limited.length === 0) return;
    log.warn("a reload does not give implicit AMQP rights to users who had rules", {
      user: limited[0],
      users: limited.length,
      hint: `the next start gives them; ${IMPLICIT_RIGHTS_HINT}`,
    });
  }

  /**
   * Logs warnings about access that the ACL file may grant unintentionally. This covers default
   * AMQP rights, and listeners that do not authenticate their clients.
   */
  warn(log: Log): void {
    this.#warnOfSilence(log);
    for (const { name, address } of anonymousBeyondLoopback(this.configuration)) {
      log.warn("a listener admits anonymous clients from other machines", {
        listener: name,
        address: address.text,
        hint: "write a password_file, a loopback address, or allow_anonymous: true",
      });
    }
    for (const { name } of listenersWithoutIdentity(this.configuration, this.access.acl)) {
      log.warn(
        "clients of a listener are not asked who they are; they get what acl_file grants to *",
        {
          listener: name,
        },
      );
    }
  }

  /**
   * Reads the password and ACL files again, from the paths in `next`. Clients are served in the
   * meantime.
   * @param next the configuration that is in force after the reload
   * @throws Error with one sentence for each problem
   */
  async reread(
    next: Configuration,
    enforce: PreparedReload["enforce"],
  ): Promise<PreparedReload> {
    const findings = new Findings();
    const fresh = await inSlices(
      loadingCredentials(
        next,
        DEFAULT_LOAD_OPTIONS.readFile,
        findings,
      ),
    );
    if (!findings.empty) throw new Error(inOneLine(findings.report(this.configuration.file)));
    return {
      apply: () => {
        this.#credentials = fresh;
        this.configuration = next;
        this.access.setChannels(next);
        if (fresh.acl !== undefined) this.access.replace(fresh.acl);
      },
      enforce,
      report: (log) => {
        const listeners = [...fresh.listeners.values(), ...fresh.amqpListeners.values()];
        for (const passwords of new Set(listeners.map((listener) => listener.passwords))) {
          if (passwords === undefined) continue;
          const { file, credentials } = passwords;
          log.info("password file", { file, users: credentials.size });
        }
        for (const { file, credentials } of new Set(fresh.operators.values())) {
          log.info("password file of operators", { file, users: credentials.size });
        }
        if (fresh.acl === undefined) return;
        const { file, entries, roles } = fresh.acl.document;
        this.#warnOfSilence(log);
        log.info("acl file", { file, users: entries.length, roles: roles.size });
      },
    };
  }
}

/** Joins a multi-line report into one log line, with the file name before each problem. */
function inOneLine(report: string): string {
  const sentences: string[] = [];
  let file = "";
  for (const line of report.trimEnd().split("\n").slice(1)) {
    if (line.startsWith("  - ")) sentences.push(`${file}:${line.slice(4)}`);
    else file = line.slice(0, -1);
  }
  return sentences.join("; ");
}
