/**
 * Loads the password files and the ACL file. They are read together at startup, by `--check-config`
 * and on a reload. A reload applies either all of the files or none.
 */
import type {
  Configuration,
  MqttListenerConfiguration,
  OperationsConfiguration,
} from "../config/configuration.ts";
import {
  aclSectionOf,
  admitsNobody,
  listenersOfClients,
  namesEveryClient,
} from "../config/closed_listeners.ts";
import type { Findings } from "../config/yaml/finding.ts";
import type { NamedFiles, ReadFile } from "../config/named_files.ts";
import { Acl } from "./acl/acl.ts";
import { readingAcl } from "./acl/file/read.ts";
import type { ListenerAccess } from "./identity.ts";
import { type PasswordFile, readingPasswordFile, readPasswordFile } from "./password_file.ts";
import { atOnce, type Steps } from "../platform/async/steps.ts";

export interface Credentials {
  readonly listeners: ReadonlyMap<string, ListenerAccess>;
  readonly amqpListeners: ReadonlyMap<string, ListenerAccess>;
  readonly httpListeners?: ReadonlyMap<string, ListenerAccess>;
  readonly acl: Acl | undefined;
  readonly operators: Operators;
}

/** Errors are added to `findings`, and the result must not be used if there are any. */
export function loadCredentials(
  configuration: Configuration,
  readFile: ReadFile,
  findings: Findings,
): Credentials {
  return atOnce(loadingCredentials(configuration, readFile, findings));
}

/**
 * Reads the password and ACL files as a generator, so that the caller can yield to the event loop
 * between steps.
 */
export function* loadingCredentials(
  configuration: Configuration,
  readFile: ReadFile,
  findings: Findings,
): Steps<Credentials> {
  const { mqtt, amqp, http, operations, files } = configuration;
  const listeners = listenersOfClients(configuration);
  const users = new Map<string, PasswordFile | undefined>();
  for (const { passwordFile } of listeners) {
    if (passwordFile === undefined || users.has(passwordFile)) continue;
    const of = listeners.filter((listener) => listener.passwordFile === passwordFile);
    users.set(passwordFile, yield* readUsers(passwordFile, of, files, readFile, findings));
  }
  const access = (listener: MqttListenerConfiguration): [string, ListenerAccess] => {
    const { name, passwordFile, loginSources, allowAnonymous, ignoresProvedName } = listener;
    const passwords = passwordFile === undefined ? undefined : users.get(passwordFile);
    return [name, {
      passwords,
      allowAnonymous,
      ...admitsNobody(listener) && { admitsNobody: true },
      ...loginSources && { loginSources },
      ...ignoresProvedName && { ignoresProvedName },
    }];
  };
  return {
    listeners: new Map(mqtt.listeners.map(access)),
    amqpListeners: new Map(amqp?.listeners.map(access)),
    ...http && { httpListeners: new Map(http.listeners.map(access)) },
    acl: yield* readPermissions(configuration, readFile, findings),
    operators: loadOperators(operations, files, readFile, findings),
  };
}

/** A file without users is an error if it leaves a listener where no client can log in. */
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
    !listener.allowAnonymous && !provesOtherwise(listener) && listener.loginSources === undefined
  );
  if (own.credentials.size === 0 && !own.faulty && closed.length > 0) {
    const says = `names no user, and nobody else is admitted at ` +
      `${closed.map((listener) => listener.path).join(" and ")}; add one with saguin --passwd add`;
    files.refuse(path, says, findings);
  }
  return own;
}

/** A password file that clients log in with cannot have scopes, even if operators use it too. */
export function servesClients(configuration: Configuration, file: string): boolean {
  return listenersOfClients(configuration).some(({ passwordFile }) => passwordFile === file);
}

/** Whether a certificate or a trusted proxy can identify a client without a password. */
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
): Steps<Acl | undefined> {
  const path = configuration.mqtt.aclFile;
  if (path === undefined) return undefined;
  const bytes = configuration.files.read(path, readFile, findings);
  if (bytes === undefined) return undefined;
  const document = yield* readingAcl(bytes, path, configuration, findings);
  const acl = yield* Acl.compile(document, configuration);
  const unprovided = [...configuration.mqtt.listeners, ...configuration.http?.listeners ?? []]
    .filter((listener) =>
      listener.allowAnonymous && acl.at(listener.name).document.anonymous === undefined
    )
    .flatMap((listener) => listener.anonymousKey ?? []);
  for (const key of findings.empty ? new Set(unprovided) : []) {
    const says = "cannot stand beside acl_file, which grants nothing to clients without a name; " +
      "write their roles under anonymous: in that file, or remove one of the two";
    findings.add(key.place, key.path, says, "true");
  }
  return acl;
}

/** Returns the listeners that admit clients without a name, to whom the ACL file gives no roles. */
export function listenersWithoutRoles(
  configuration: Configuration,
  acl: Acl | undefined,
): readonly MqttListenerConfiguration[] {
  if (acl === undefined) return [];
  return listenersOfClients(configuration).filter((listener) =>
    listener.allowAnonymous && !namesEveryClient(listener) &&
    acl.at(aclSectionOf(listener)).document.anonymous === undefined
  );
}

/**
 * The password files for the operators' HTTP API, by listener name. A listener without a password
 * file has no entry.
 */
type Operators = ReadonlyMap<string, PasswordFile>;

/** Errors are added to `findings`, and the result must not be used if there are any. */
function loadOperators(
  operations: OperationsConfiguration | undefined,
  files: NamedFiles,
  readFile: ReadFile,
  findings: Findings,
): Operators {
  const operators = new Map<string, PasswordFile>();
  const listeners = operations?.listeners ?? [];
  for (const path of new Set(listeners.map(({ passwordFile }) => passwordFile))) {
    if (path === undefined) continue;
    const bytes = files.read(path, readFile, findings);
    if (bytes === undefined) continue;
    const of = listeners.filter((listener) => listener.passwordFile === path);
    const file = readPasswordFile(bytes, path, "operators", findings);
    if (file.credentials.size === 0 && !file.faulty) {
      const says = `names no user, and nobody else is admitted at ` +
        `${of.map((listener) => listener.path).join(" and ")}; add one with saguin --passwd add`;
      files.refuse(path, says, findings);
    }
    for (const { name } of of) operators.set(name, file);
  }
  return operators;
}
