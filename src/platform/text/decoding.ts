/** Each of these functions returns undefined for malformed input. */

const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Keeps a byte order mark, as MQTT-1.5.4-3 requires. */
export function utf8Text(bytes: Uint8Array): string | undefined {
  try {
    return UTF8.decode(bytes);
  } catch {
    return undefined;
  }
}

export function jsonValue(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

export function percentDecoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}
