/**
 * Every file that says who clients are and what they may do, read together: at the start, by
 * `--check-config`, and again on a reload, where either all of them are taken or none.
 */
import type { Configuration, MqttListenerConfiguration } from "../config/configuration.ts";
import type { Findings } from "../config/finding.ts";
import type { NamedFiles, ReadFile } from "../config/named_files.ts";
import { Acl } from "./acl/acl.ts";
import { readingAcl } from "./acl/read.ts";
import type { ListenerAccess } from "./identity.ts";
import { loadOperators, type Operators } from "./operators.ts";
import { type PasswordFile, readingPasswordFile } from "./password_file.ts";
import { atOnce, type Steps } from "../platform/steps.ts";

export interface Credentials {
  /** By the name of the MQTT listener. */
  readonly listeners: ReadonlyMap<string, ListenerAccess>;
  /** By the name of the AMQP listener. */
  readonly amqpListeners: ReadonlyMap<string, ListenerAccess>;
  readonly acl: Acl | undefined;
  readonly operators: Operators;
}

/**
 * Reads the files that `configuration` names. What is wrong with any of them goes to `findings`, and what
 * is returned is then not to be used.
 */
export function loadCredentials(
  configuration: Configuration,
  readFile: ReadFile,
  findings: Findings,
): Credentials {
  return atOnce(loadingCredentials(configuration, readFile, findings));
}

/** `loadCredentials` in steps. With `spawn`, a large ACL file is parsed on another thread. */
export function* loadingCredentials(
  configuration: Configuration,
  readFile: ReadFile,
  findings: Findings,
  spawn?: () => Worker,
): Steps<Credentials> {
  const { mqtt, amqp, operations, files } = configuration;
  const listeners = [...mqtt.listeners, ...amqp?.listeners ?? []];
  const users = new Map<string, PasswordFile | undefined>();
  for (const { passwordFile } of listeners) {
    if (passwordFile === undefined || users.has(passwordFile)) continue;
    const of = listeners.filter((listener) => listener.passwordFile === passwordFile);
    users.set(passwordFile, yield* readUsers(passwordFile, of, files, readFile, findings));
  }
  const access = (
    { name, passwordFile, allowAnonymous, ignoresProvedName }: MqttListenerConfiguration,
  ): [string, ListenerAccess] => {
    const passwords = passwordFile === undefined ? undefined : users.get(passwordFile);
    return [name, { passwords, allowAnonymous, ...ignoresProvedName && { ignoresProvedName } }];
  };
  return {
    listeners: new Map(mqtt.listeners.map(access)),
    amqpListeners: new Map(amqp?.listeners.map(access)),
    acl: yield* readPermissions(configuration, readFile, findings, spawn),
    operators: loadOperators(operations, files, readFile, findings),
  };
}

/** The password file of `listeners`; a file of nobody is refused where a listener admits nobody else. */
function* readUsers(
  path: string,
  listeners: readonly MqttListenerConfiguration[],
  files: NamedFiles,
  readFile: ReadFile,
  findings: Findings,
): Steps<PasswordFile | undefined> {
  const bytes = files.read(path, readFile, findings);
  if (bytes === undefined) return undefined;
  const own = yield* readingPasswordFile(bytes, path, "clients", findings);
  const closed = listeners.filter((listener) =>
    !listener.allowAnonymous && !provesOtherwise(listener)
  );
  if (own.credentials.size === 0 && !own.faulty && closed.length > 0) {
    const says = `names no user, and nobody else is admitted at ` +
      `${closed.map((listener) => listener.path).join(" and ")}; add one with saguin --passwd add`;
    files.refuse(path, says, findings);
  }
  return own;
}

/** Whether a client can be known at the listener without a password. */
export function provesOtherwise(listener: MqttListenerConfiguration): boolean {
  if (listener.ignoresProvedName) return false;
  return listener.kind === "unix"
    ? listener.proxyProtocol
    : listener.tls?.clientCaFile !== undefined;
}

function* readPermissions(
  configuration: Configuration,
  readFile: ReadFile,
  findings: Findings,
  spawn: (() => Worker) | undefined,
): Steps<Acl | undefined> {
  const path = configuration.mqtt.aclFile;
  if (path === undefined) return undefined;
  const bytes = configuration.files.read(path, readFile, findings);
  if (bytes === undefined) return undefined;
  const document = yield* readingAcl(bytes, path, configuration, findings, spawn);
  const acl = yield* Acl.compile(document, configuration);
  const unprovided = configuration.mqtt.listeners
    .filter((listener) =>
      listener.allowAnonymous && acl.at(listener.name).document.anonymous === undefined
    )
    .flatMap((listener) => listener.anonymousKey ?? []);
  for (const key of findings.empty ? new Set(unprovided) : []) {
    const says = "cannot stand beside acl_file, whose * would grant to clients without a name; " +
      "write their roles under anonymous: in that file, or remove one of the two";
    findings.add(key.place, key.path, says, "true");
  }
  return acl;
}

/**
 * Listeners at which, beside an ACL file, a client that nobody knows is served as what the pattern `*`
 * grants: each is worth a warning at the start and from `--check-config`.
 */
export function listenersWithoutIdentity(
  { mqtt }: Configuration,
  acl?: Acl,
): readonly MqttListenerConfiguration[] {
  if (mqtt.aclFile === undefined) return [];
  return mqtt.listeners.filter((listener) =>
    listener.passwordFile === undefined &&
    acl?.at(listener.name).document.anonymous === undefined &&
    !(listener.kind !== "unix" && listener.tls?.requireCertificate === true &&
      !listener.ignoresProvedName)
  );
}
