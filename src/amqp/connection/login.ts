import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import type { MethodOf } from "../wire/methods.ts";
import { readerOf } from "../wire/reader.ts";
import { WireFault } from "../wire/fault.ts";
import { type FieldTable, type FieldValue, readValue, textOf } from "../wire/table.ts";
import { decodeText } from "../wire/text.ts";

/**
 * Returns the SASL mechanisms that the broker offers to a client.
 * @param certified true if the client's user name is taken from its TLS certificate
 */
export function mechanismsFor(certified: boolean): string[] {
  return ["PLAIN", "AMQPLAIN", ...certified ? ["EXTERNAL"] : []];
}

export interface SaslCredentials {
  readonly user: string;
  readonly password: Uint8Array;
  /**
   * The user name from a verified client certificate. It takes precedence over the name that the
   * client sent.
   */
  readonly proved?: string;
  /** The peer's address, as the log shows it. */
  readonly address?: string;
}

/**
 * The result of a login. A refusal includes its cause, because a client gets different replies for
 * a wrong password and for a denied user.
 */
export type LoginOutcome =
  | {
    readonly admitted: true;
    /** The login as an owner's text, which holds the user name and any rights that it carries. */
    readonly user: string;
    /** The time in Unix milliseconds at which the login expires. */
    readonly expiresAt?: number;
    /** True if connection.update-secret replaces this login. */
    readonly renewable?: boolean;
    /**
     * Checks the login again after the broker has reloaded its credentials. Returns the reason why
     * the login would now be refused, or undefined if it is still valid.
     */
    readonly lapsed?: () => string | undefined;
  }
  | {
    readonly admitted: false;
    readonly why: "wrong" | "denied" | "busy" | "unavailable";
    /** Details for the log, which the client must not get. */
    readonly cause?: string;
    /** What logs and replies show in place of a user name that is a secret. */
    readonly shownUser?: string;
  };

/** Authenticates AMQP clients. The implementation decides where users and permissions come from. */
export interface Access {
  /**
   * Checks a client's credentials. The callback `gone` returns true if the client has disconnected,
   * so that the costly password check can be skipped.
   */
  login(credentials: SaslCredentials, gone: () => boolean): Promise<LoginOutcome>;
  /** True if the listener does not take user names from client certificates. */
  readonly ignoresProvedName?: boolean;
}

/**
 * Extracts the credentials from connection.start-ok. Returns a refusal if the mechanism is
 * unsupported or the response is malformed.
 * @param certified true if the client's user name is taken from its TLS certificate
 */
export function credentialsOf(
  { mechanism, response }: MethodOf<"connection.start-ok">,
  certified: boolean,
): SaslCredentials | AmqpRefusal {
  if (mechanism === "AMQPLAIN") return tableCredentials(response);
  // The certificate alone names the user, so the response of EXTERNAL is ignored.
  if (mechanism === "EXTERNAL" && certified) return { user: "", password: new Uint8Array() };
  if (mechanism !== "PLAIN") {
    const why = mechanism === "EXTERNAL"
      ? "needs a client certificate that names the user"
      : "is not supported";
    return refuse(
      Reply.CommandInvalid,
      `the mechanism '${mechanism}' ${why}; supported: ${mechanismsFor(certified).join(", ")}`,
    );
  }
  const first = response.indexOf(0);
  const second = response.indexOf(0, first + 1);
  const parts = first >= 0 && second >= 0 && response.indexOf(0, second + 1) < 0;
  const user = parts ? decodeText(response, first + 1, second) : undefined;
  if (user === undefined) {
    return refuse(
      Reply.SyntaxError,
      "the response of PLAIN is not authzid NUL authcid NUL password in UTF-8",
    );
  }
  return { user, password: response.slice(second + 1) };
}

/** Parses an AMQPLAIN response, which is a field table without a length prefix. */
function tableCredentials(response: Uint8Array): SaslCredentials | AmqpRefusal {
  const fields = new Map<string, FieldValue>();
  const reader = readerOf(response);
  try {
    while (reader.at < reader.end) fields.set(reader.shortstr(), readValue(reader));
  } catch (error) {
    if (!(error instanceof WireFault)) throw error;
    return refuse(Reply.SyntaxError, `the response of AMQPLAIN is no table: ${error.detail}`);
  }
  const user = textOf(fields.get("LOGIN"));
  const password = fields.get("PASSWORD");
  if (user !== undefined && password?.type === "S") return { user, password: password.value };
  return refuse(Reply.SyntaxError, "the response of AMQPLAIN lacks LOGIN or PASSWORD");
}

/** The protocol extensions that a client advertises in its properties. */
export interface Capabilities {
  readonly authenticationFailureClose: boolean;
  readonly consumerCancelNotify: boolean;
  readonly connectionBlocked: boolean;
}

export const NO_CAPABILITIES: Capabilities = {
  authenticationFailureClose: false,
  consumerCancelNotify: false,
  connectionBlocked: false,
};

export function capabilitiesOf(properties: FieldTable): Capabilities {
  const field = properties.get("capabilities");
  if (field?.type !== "F") return NO_CAPABILITIES;
  const has = (name: string) => {
    const value = field.value.get(name);
    return value?.type === "t" && value.value;
  };
  return {
    authenticationFailureClose: has("authentication_failure_close"),
    consumerCancelNotify: has("consumer_cancel_notify"),
    connectionBlocked: has("connection.blocked"),
  };
}

/**
 * Returns the client's connection name or product name for the log, or an empty string if it sent
 * neither.
 */
export function clientName(properties: FieldTable): string {
  return textOf(properties.get("connection_name")) ?? textOf(properties.get("product")) ?? "";
}
