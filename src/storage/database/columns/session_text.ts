/** Encodes and decodes the parts of a session that are stored as JSON columns. */
import type { Login, StoredSubscription, StoredWill } from "../../contract.ts";
import { parseLogin } from "../../sessions/login_text.ts";

export function storedLogin(clientId: string, text: string): Login {
  const login = parseLogin(text);
  if (login !== undefined) return login;
  throw new SyntaxError(`the login of session ${JSON.stringify(clientId)} is damaged`);
}

export function willText(will: StoredWill): string {
  const { correlationData } = will.properties;
  return JSON.stringify({
    ...will,
    payload: will.payload.toBase64(),
    properties: correlationData === undefined
      ? will.properties
      : { ...will.properties, correlationData: correlationData.toBase64() },
  });
}

export function parseWill(text: string | null): StoredWill | undefined {
  if (text === null) return undefined;
  const will = withoutChecksum(text);
  const { correlationData } = will.properties;
  return {
    ...will,
    payload: Uint8Array.fromBase64(will.payload),
    properties: correlationData === undefined
      ? will.properties
      : { ...will.properties, correlationData: Uint8Array.fromBase64(correlationData) },
  };
}

export function parseSubscription(filter: string, options: string): StoredSubscription {
  return { filter, ...withoutChecksum(options) };
}

/** Only SQLite writes and tests a checksum, but a migration takes it along. */
function withoutChecksum(json: string) {
  const { checksum: _, ...stored } = JSON.parse(json);
  return stored;
}

export function optionsOf(subscription: StoredSubscription): string {
  return JSON.stringify({ ...subscription, filter: undefined });
}
