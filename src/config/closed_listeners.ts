/** Finds the listeners that admit nobody, and says what would open each of them. */
import type { Configuration, MqttListenerConfiguration } from "./configuration.ts";
import { NO_FILE, type Variables } from "./defaults/overrides.ts";

export interface ClosedListener {
  readonly path: string;
  readonly address: string;
  /** Both ways to let clients in. */
  readonly cures: string;
  /** A sentence with all of the above. */
  readonly text: string;
}

/** Returns the listeners of MQTT, AMQP and HTTP. */
export function listenersOfClients(
  { mqtt, amqp, http }: Configuration,
): MqttListenerConfiguration[] {
  return [...mqtt.listeners, ...amqp?.listeners ?? [], ...http?.listeners ?? []];
}

export function admitsNobody(listener: MqttListenerConfiguration): boolean {
  return listener.lacksConsent === true && listener.kind !== "unix" &&
    (listener.tls?.clientCaFile === undefined || listener.ignoresProvedName === true);
}

/** Returns the name of the listener's section in the ACL file, which has none for AMQP listeners. */
export function aclSectionOf(listener: MqttListenerConfiguration): string | undefined {
  return isAmqp(listener) ? undefined : listener.name;
}

/** Returns true if every client gets its name from its certificate. */
export function namesEveryClient(listener: MqttListenerConfiguration): boolean {
  return listener.kind !== "unix" && listener.tls?.requireCertificate === true &&
    !listener.ignoresProvedName;
}

function isAmqp({ path }: Pick<MqttListenerConfiguration, "path">): boolean {
  return path.startsWith("broker.amqp.");
}

/** Whoever starts without a file, or in a container, is given variables instead of keys. */
export function usesVariables({ file }: Configuration, variables: Variables): boolean {
  return file === NO_FILE || variables.SAGUIN_BIND !== undefined;
}

export function closedListeners(
  configuration: Configuration,
  variables: Variables,
): ClosedListener[] {
  return listenersOfClients(configuration).flatMap((listener) => {
    if (listener.kind === "unix" || !admitsNobody(listener)) return [];
    const { path, address: { text: address } } = listener;
    const service = isAmqp(listener) ? "AMQP__LISTEN__TCP" : "MQTT";
    // A variable cannot name one listener of a list.
    const cures =
      usesVariables(configuration, variables) && (service === "MQTT" || !path.endsWith("]"))
        ? "set SAGUIN_USER and SAGUIN_PASSWORD, or admit everybody with " +
          `SAGUIN_BROKER__${service}__ALLOW_ANONYMOUS=true`
        : `write broker.mqtt.password_file, or admit everybody with allow_anonymous: true in ${path}`;
    const text = `${path} (${address}) admits nobody, because other machines can reach it and it ` +
      `has no logins; ${cures}`;
    return [{ path, address, cures, text }];
  });
}
