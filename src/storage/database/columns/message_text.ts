import type { Headers, PublishProperties } from "../../record.ts";
import { NO_HEADERS, NO_PROPERTIES } from "../../record.ts";

/**
 * Encodes User Properties as a JSON array of `[name, value]` pairs, keeping their order and
 * repeated names. Returns an empty string if there are none, which is stored as NULL.
 */
export function headersText(headers: Headers): string {
  return headers.length === 0 ? "" : JSON.stringify(headers);
}

export function parseHeaders(text: string): Headers {
  return text === "" ? NO_HEADERS : JSON.parse(text);
}

/** Returns an empty string if there are none. */
export function propertiesText(properties: PublishProperties): string {
  if (properties === NO_PROPERTIES) return "";
  const { correlationData, ...plain } = properties;
  if (correlationData !== undefined) {
    return JSON.stringify({ ...plain, correlationData: correlationData.toBase64() });
  }
  const text = JSON.stringify(plain);
  return text === "{}" ? "" : text;
}

export function parseProperties(text: string): PublishProperties {
  if (text === "") return NO_PROPERTIES;
  const parsed = JSON.parse(text);
  if (parsed.correlationData === undefined) return parsed;
  return { ...parsed, correlationData: Uint8Array.fromBase64(parsed.correlationData) };
}
