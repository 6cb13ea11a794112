/** Parses version 2 of the PROXY protocol. This module does no I/O. */
import { utf8Text } from "../platform/text/decoding.ts";

/** Proxies normally send a few hundred bytes. */
export const LONGEST_PROXY_HEADER_BYTES = 16 * 1024;

const SIGNATURE = Uint8Array.of(
  ...[0x0d, 0x0a, 0x0d, 0x0a, 0x00, 0x0d, 0x0a, 0x51, 0x55, 0x49, 0x54, 0x0a],
);
const VERSION_1 = new TextEncoder().encode("PROXY ");
/** The signature, version and command, family and transport, and remaining length. */
const FIXED_BYTES = 16;

const COMMAND_LOCAL = 0x0;
const COMMAND_PROXY = 0x1;

const FAMILY_INET = 0x1;
const FAMILY_INET6 = 0x2;
const FAMILY_UNIX = 0x3;
/** The size of the address block by family: unspecified, IPv4, IPv6 and Unix. */
const ADDRESS_BYTES = [0, 12, 36, 216];
/** 0 is unspecified, 1 is stream and 2 is datagram. */
const LAST_TRANSPORT = 0x2;

/** The types of the entries (TLVs) that the broker reads. Entries of other types are skipped. */
const TYPE_SSL = 0x20;
const SUBTYPE_SSL_CN = 0x22;

const CLIENT_SSL = 0x01;
const CLIENT_CERT_CONN = 0x02;
const CLIENT_CERT_SESS = 0x04;

interface ProxyTls {
  readonly used: boolean;
  /**
   * True if the client presented a certificate, on this connection or in the TLS session that it
   * resumed.
   */
  readonly certificate: boolean;
  /** 0 if the proxy verified the certificate, and otherwise the proxy's own error code. */
  readonly verifyResult: number;
  readonly commonName: string | undefined;
}

export interface ProxyHeader {
  /**
   * The client's `address:port`. Undefined if the PROXY header has no address, or if the proxy
   * connected on its own behalf, as for a health check.
   */
  readonly source: string | undefined;
  readonly tls: ProxyTls | undefined;
}

export type ProxyReading =
  /**
   * Parsing can continue when `needed` bytes have arrived in total. `needed` never exceeds the
   * header's length.
   */
  | { readonly state: "incomplete"; readonly needed: number }
  | { readonly state: "complete"; readonly size: number; readonly header: ProxyHeader }
  | { readonly state: "refused"; readonly reason: string };

export function readProxyHeader(bytes: Uint8Array): ProxyReading {
  const compared = Math.min(bytes.length, SIGNATURE.length);
  for (let i = 0; i < compared; i++) {
    if (bytes[i] !== SIGNATURE[i]) return notVersion2(bytes);
  }
  if (bytes.length < FIXED_BYTES) return { state: "incomplete", needed: FIXED_BYTES };
  const version = bytes[12] >> 4;
  const command = bytes[12] & 0x0f;
  if (version !== 2) return refused(`the PROXY header has version ${version}, not 2`);
  if (command > COMMAND_PROXY) {
    return refused(`the PROXY header has the unknown command ${command}`);
  }
  const size = FIXED_BYTES + uint16(bytes, 14);
  if (size > LONGEST_PROXY_HEADER_BYTES) {
    return refused(
      `the PROXY header has ${size} bytes, more than the ${LONGEST_PROXY_HEADER_BYTES} allowed`,
    );
  }
  if (bytes.length < size) return { state: "incomplete", needed: size };
  // The addresses in a LOCAL header, which is the proxy's own connection, must be ignored.
  if (command === COMMAND_LOCAL) {
    return { state: "complete", size, header: { source: undefined, tls: undefined } };
  }
  const family = bytes[13] >> 4;
  const transport = bytes[13] & 0x0f;
  if (family >= ADDRESS_BYTES.length || transport > LAST_TRANSPORT) {
    return refused(`the PROXY header has the unknown family and transport ${bytes[13]}`);
  }
  const entries = FIXED_BYTES + ADDRESS_BYTES[family];
  if (entries > size) return refused("the PROXY header ends inside its addresses");
  const tls = readTls(bytes.subarray(entries, size));
  if (tls === MALFORMED) return refused("the PROXY header has malformed entries");
  return {
    state: "complete",
    size,
    header: { source: sourceAddress(bytes, family), tls },
  };
}

/** Returns the Common Name only if the client presented a certificate and the proxy verified it. */
export function believedName(tls: ProxyTls | undefined): string | undefined {
  if (tls === undefined || !tls.used || !tls.certificate || tls.verifyResult !== 0) {
    return undefined;
  }
  return tls.commonName;
}

function refused(reason: string): ProxyReading {
  return { state: "refused", reason };
}

function notVersion2(bytes: Uint8Array): ProxyReading {
  const compared = Math.min(bytes.length, VERSION_1.length);
  for (let i = 0; i < compared; i++) {
    if (bytes[i] !== VERSION_1[i]) {
      return refused("the connection does not begin with a PROXY protocol version 2 header");
    }
  }
  if (compared < VERSION_1.length) return { state: "incomplete", needed: VERSION_1.length };
  return refused(
    "the proxy sent a PROXY protocol version 1 header; set it to version 2 " +
      "(HAProxy: send-proxy-v2-ssl-cn; nginx: proxy_protocol v2)",
  );
}

const MALFORMED: unique symbol = Symbol("malformed");

function readTls(entries: Uint8Array): ProxyTls | undefined | typeof MALFORMED {
  const ssl = onlyEntry(entries, TYPE_SSL);
  if (ssl === undefined || ssl === MALFORMED) return ssl;
  if (ssl.length < 5) return MALFORMED;
  const commonName = onlyEntry(ssl.subarray(5), SUBTYPE_SSL_CN);
  if (commonName === MALFORMED) return MALFORMED;
  return {
    used: (ssl[0] & CLIENT_SSL) !== 0,
    certificate: (ssl[0] & (CLIENT_CERT_CONN | CLIENT_CERT_SESS)) !== 0,
    verifyResult: uint16(ssl, 1) * 0x1_0000 + uint16(ssl, 3),
    commonName: commonName && utf8(commonName),
  };
}

/** Returns the value of the entry of this type. */
function onlyEntry(entries: Uint8Array, type: number): Uint8Array | undefined | typeof MALFORMED {
  let found: Uint8Array | undefined;
  for (let at = 0; at < entries.length;) {
    const value = at + 3;
    if (value > entries.length) return MALFORMED;
    const next = value + uint16(entries, at + 1);
    if (next > entries.length) return MALFORMED;
    if (entries[at] === type) {
      // A second entry is refused, because it would be unclear which one to trust.
      if (found !== undefined) return MALFORMED;
      found = entries.subarray(value, next);
    }
    at = next;
  }
  return found;
}

/** Does not normalize. Returns undefined if the bytes are empty or not UTF-8. */
function utf8(bytes: Uint8Array): string | undefined {
  return bytes.length === 0 ? undefined : utf8Text(bytes);
}

function sourceAddress(bytes: Uint8Array, family: number): string | undefined {
  switch (family) {
    case FAMILY_INET:
      return `${bytes.subarray(16, 20).join(".")}:${uint16(bytes, 24)}`;
    case FAMILY_INET6: {
      const groups: string[] = [];
      for (let at = 16; at < 32; at += 2) groups.push(uint16(bytes, at).toString(16));
      return `[${compressed(groups)}]:${uint16(bytes, 48)}`;
    }
    case FAMILY_UNIX:
      return "unix";
    default:
      return undefined;
  }
}

/** Writes the first of the longest runs of zero groups as `::` (RFC 5952). */
function compressed(groups: readonly string[]): string {
  let start = -1;
  let length = 1;
  for (let i = 0; i < groups.length; i++) {
    let run = 0;
    while (i + run < groups.length && groups[i + run] === "0") run++;
    if (run > length) {
      start = i;
      length = run;
    }
  }
  if (start < 0) return groups.join(":");
  return groups.slice(0, start).join(":") + "::" + groups.slice(start + length).join(":");
}

function uint16(bytes: Uint8Array, at: number): number {
  return bytes[at] << 8 | bytes[at + 1];
}
