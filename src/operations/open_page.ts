/**
 * Decides whether an operations listener without passwords answers everybody. Its tables and lists
 * show messages and topics, so it may do that only where MQTT would show them to everybody too.
 */
import type { AccessControl } from "../auth/acl/access.ts";
import type { Credentials } from "../auth/credentials.ts";
import type {
  MqttListenerConfiguration,
  OperationsListenerConfiguration,
} from "../config/configuration.ts";

const WRITABLE_FOR_OTHERS = 0o002;

export interface ClientSide {
  readonly listeners: readonly MqttListenerConfiguration[];
  readonly credentials: Credentials;
  readonly access: AccessControl;
}

/** Returns true if an anonymous MQTT client on this machine may read `#`. A reload can change it. */
export function staysOpen(
  page: Pick<OperationsListenerConfiguration, "kind">,
  { listeners, credentials, access }: ClientSide,
): boolean {
  return listeners.some((listener) => {
    const { name } = listener;
    if (!credentials.listeners.get(name)!.allowAnonymous || !isInReach(listener, page)) {
      return false;
    }
    const rules = access.rules("", undefined, name);
    // With `wide_filters: narrow`, a client may subscribe to `#` although it gets only a part.
    return rules.grantsFilter?.("#") ?? rules.maySubscribe("#");
  });
}

/** Every user of the machine reaches a TCP port, while a socket's mode admits only some. */
function isInReach(
  listener: MqttListenerConfiguration,
  page: Pick<OperationsListenerConfiguration, "kind">,
): boolean {
  if (listener.kind !== "unix") return !listener.tls?.requireCertificate;
  return page.kind === "unix" || listener.socket.startsWith("@") ||
    (listener.mode & WRITABLE_FOR_OTHERS) !== 0;
}

/** The answer of a page that does not stay open. The web page shows it as it is. */
export function howToAddOperator(hasLink: boolean): string {
  return `This page has no operators, and MQTT does not let anonymous clients read every topic.
So only /health and /metrics answer without a login.
${
  hasLink
    ? "\nOpen the link with the token that the broker printed at its start, or add an operator.\n"
    : ""
}
To add an operator, run this in the folder of the configuration file:

  saguin --passwd add operators.passwd admin
  saguin --passwd scope operators.passwd admin everything

Then set these keys in the configuration, and restart the broker:

broker:
  operations:
    password_file: operators.passwd
    actions: true

Without a file, start the broker with SAGUIN_USER and SAGUIN_PASSWORD.`;
}
