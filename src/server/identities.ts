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
import { Findings } from "../config/finding.ts";
import { DEFAULT_LOAD_OPTIONS } from "../config/walk.ts";
import type { Identify } from "../mqtt/handshake.ts";
import type { Log } from "../platform/log.ts";
import type { PreparedReload } from "./reload.ts";
import { inSlices } from "../platform/steps.ts";
import { DOCUMENT_WORKER } from "../config/worker_name.ts";
import { type Lapse, lapseOf, passwordMark, USER_REMOVED } from "../auth/login.ts";
import type { Login } from "../storage/contract.ts";
import type { MqttListener } from "../mqtt/listeners/listener.ts";
import { rolesWithEveryAmqpName } from "../auth/acl/amqp_rules.ts";

/** Who clients are and what they may do, by the files that were read last. One for the process. */
export class Identities {
  /** Of every listener of the process, so that hashing stays bounded over all of them. */
  readonly checker = new PasswordChecker();
  readonly access: AccessControl;
  #credentials: Credentials;

  /** `credentials` were read for the same configuration without a finding. */
  constructor(
    private readonly configuration: Configuration,
    credentials: Credentials,
    private readonly listeners: readonly MqttListener[] = [],
  ) {
    this.#credentials = credentials;
    this.access = new AccessControl(configuration, credentials.acl, (login) => this.#lapse(login));
  }

  #lapse(login: Login): Lapse | undefined {
    const { listeners } = this.#credentials;
    const listener = this.listeners.find(({ configuration }) =>
      configuration.name === login.listener
    );
    if (listener !== undefined) {
      return lapseOf(login, listeners.get(login.listener)!, listener.trust);
    }
    // A stored session may name a listener that is gone. Its user remains while any other could know it.
    const known = login.user === "" || this.configuration.mqtt.listeners.some(provesOtherwise) ||
      listeners.values().some(({ passwords }) => passwords?.credentials.has(login.user));
    return known ? undefined : USER_REMOVED;
  }

  /** Who comes in by the MQTT listener of that name. */
  at(listener: string): Identify {
    return async (claimed, gone) => {
      const access = this.#credentials.listeners.get(listener)!;
      const who = await identify(claimed, access, this.checker, gone);
      if ("refused" in who || provedName(claimed, access) !== undefined) return who;
      return { ...who, passwordMark: passwordMark(access, who.user) };
    };
  }

  /** As read last. */
  get credentials(): Credentials {
    return this.#credentials;
  }

  /** After a reload too: a user whose last rule about topics is taken away has every topic by AMQP. */
  #warnOfSilence(log: Log): void {
    const roles = rolesWithEveryAmqpName(this.configuration, this.access.acl);
    for (const { role, everyTopic, write } of roles) {
      log.warn("acl_file has no amqp: rule, so a role has every AMQP queue and exchange", {
        role,
        write,
        every_topic: everyTopic,
      });
    }
  }

  /** Says what an ACL file grants without naming it. */
  warn(log: Log): void {
    this.#warnOfSilence(log);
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
   * Reads every file again, by its path at the start. Clients are served meanwhile.
   * @throws Error with every finding in one sentence each
   */
  async reread(
    spawn: (name: string) => Worker,
    enforce: PreparedReload["enforce"],
  ): Promise<PreparedReload> {
    const findings = new Findings();
    const fresh = await inSlices(
      loadingCredentials(
        this.configuration,
        DEFAULT_LOAD_OPTIONS.readFile,
        findings,
        () => spawn(DOCUMENT_WORKER),
      ),
    );
    if (!findings.empty) throw new Error(inOneLine(findings.report(this.configuration.file)));
    return {
      apply: () => {
        this.#credentials = fresh;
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

/** A report of findings, each with the name of its file, for a log that writes lines. */
function inOneLine(report: string): string {
  const sentences: string[] = [];
  let file = "";
  for (const line of report.trimEnd().split("\n").slice(1)) {
    if (line.startsWith("  - ")) sentences.push(`${file}:${line.slice(4)}`);
    else file = line.slice(0, -1);
  }
  return sentences.join("; ");
}
