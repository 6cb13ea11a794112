import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import type { MethodOf } from "../wire/methods.ts";
import { readerOf } from "../wire/reader.ts";
import { WireFault } from "../wire/fault.ts";
import { type FieldTable, type FieldValue, readValue, textOf } from "../wire/table.ts";
import { decodeText } from "../wire/text.ts";

/** The SASL mechanisms. */
export const MECHANISMS = ["PLAIN", "AMQPLAIN"];

export interface SaslCredentials {
  readonly user: string;
  readonly password: Uint8Array;
  /** The name that a verified certificate proved; it stands above what was typed. */
  readonly proved?: string;
}

/** Why a login does not come in: a wrong password is one thing to a client, being denied another. */
export type LoginOutcome =
  | {
    readonly admitted: true;
    readonly user: string;
    /** Asked after a reload: why the login would be refused now. */
    readonly lapsed?: () => string | undefined;
  }
  | { readonly admitted: false; readonly why: "wrong" | "denied" | "busy" };

/** Who may log in here and publish what; what stands behind it is no business of this module. */
export interface Access {
  /** `gone` is asked before work is done for nobody. */
  login(credentials: SaslCredentials, gone: () => boolean): Promise<LoginOutcome>;
}

/** The credentials of a start-ok, or why there are none. */
export function credentialsOf(
  { mechanism, response }: MethodOf<"connection.start-ok">,
): SaslCredentials | AmqpRefusal {
  if (mechanism === "AMQPLAIN") return tableCredentials(response);
  if (mechanism !== "PLAIN") {
    return refuse(
      Reply.CommandInvalid,
      `the mechanism '${mechanism}' is not supported; supported: ${MECHANISMS.join(", ")}`,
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

/** The response of AMQPLAIN is a field table without its length. */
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

/** What a client says it understands. */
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

/** A client's own name for itself, for logs; empty for none. */
export function clientName(properties: FieldTable): string {
  return textOf(properties.get("connection_name")) ?? textOf(properties.get("product")) ?? "";
}
