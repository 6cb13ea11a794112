import { Reason, type ReasonCode } from "../broker/refusals/reason.ts";
import type { Log } from "../platform/log/log.ts";
import type { Timers } from "../platform/time/timers.ts";
import type { ByteLink } from "./byte_link.ts";
import {
  believedName,
  type ProxyHeader,
  type ProxyReading,
  readProxyHeader,
} from "./proxy_header.ts";
import { readEitherProxyHeader } from "./proxy_line.ts";
import { inNetworks } from "../config/values/networks.ts";
import type { TlsTerminator } from "./tls/terminator.ts";
import type { CertificateProof } from "./tls/client_trust.ts";

export interface AcceptedSocket {
  readonly link: ByteLink;
  readonly address: string;
}

/** A connection with the layers (PROXY header, TLS, WebSocket) that have been set up so far. */
export interface LayeredConnection extends AcceptedSocket {
  /**
   * True if the broker or a proxy verified a client certificate, even one that contains no user
   * name.
   */
  readonly certified: boolean;
  /** The user name that a client certificate or a proxy authenticated, if any. */
  readonly proved: string | undefined;
  /** Used to check the certificate again after a reload. Not set if a proxy verified it. */
  readonly certificate?: CertificateProof;
}

export interface LayerContext {
  readonly log: Log;
  readonly timers: Timers;
  readonly listener: string;
  /**
   * Stops counting the connection towards `limits.max_connections`. It is called just before a
   * failed handshake sends its refusal to the client.
   */
  readonly closing?: () => void;
  /**
   * Called when a handshake refuses the connection. It is not called when the client disconnects or
   * the listener's timeout closes the socket.
   */
  readonly onRefused?: (code: ReasonCode, address: string, reason: string) => void;
}

/**
 * Runs one handshake on a new connection, and returns the connection to use afterwards. On failure,
 * the function logs the reason and returns undefined, and the caller must stop using the
 * connection. Closing the connection cancels the handshake. The promise never rejects.
 */
export type Layer = (
  below: LayeredConnection,
  context: LayerContext,
) => Promise<LayeredConnection | undefined>;

/** Returns undefined if a handshake fails. The promise never rejects. */
export async function carry(
  { link, address }: AcceptedSocket,
  layers: readonly Layer[],
  context: LayerContext,
): Promise<LayeredConnection | undefined> {
  let carried: LayeredConnection | undefined = {
    link,
    address,
    certified: false,
    proved: undefined,
  };
  for (const layer of layers) {
    carried = await layer(carried, context);
    if (carried === undefined) return undefined;
  }
  return carried;
}

export function tlsLayer(terminator: TlsTerminator): Layer {
  return async ({ link, address }, { log, listener, onRefused }) => {
    const secured = await terminator.secure(link);
    if ("refused" in secured) {
      if (secured.code !== undefined) {
        onRefused?.(secured.code, address, `the TLS handshake failed: ${secured.refused}`);
      }
      log.warn("refused a connection in its TLS handshake", {
        listener,
        address,
        reason: secured.refused,
      });
      return undefined;
    }
    const { certificate: certified, name } = secured;
    if (certified && name === undefined) {
      log.info(
        "a valid client certificate has neither a Common Name nor a DNS name, so it gives no user name",
        {
          listener,
          address,
        },
      );
    }
    return { link: secured.link, address, certified, proved: name, certificate: secured.proof };
  };
}

const PROXY_HEADER_MS = 5_000;

/** Logs the reason and returns undefined on failure. */
async function awaitHeader(
  { link, address }: AcceptedSocket,
  { log, listener, timers, onRefused }: LayerContext,
  parse: typeof readProxyHeader,
): Promise<ProxyHeader | undefined> {
  const deadline = timers.after(PROXY_HEADER_MS, () => {
    onRefused?.(Reason.MaximumConnectTime, address, "no PROXY header arrived in time");
    log.warn("refused a connection by its PROXY header", {
      listener,
      address,
      reason: `it was not there within ${PROXY_HEADER_MS / 1_000}s`,
    });
    link.close();
  });
  const reading = await readHeader(link, parse);
  deadline.cancel();
  if (reading === undefined) return undefined;
  if (reading.state === "refused") {
    onRefused?.(Reason.ProtocolError, address, `the PROXY header is refused: ${reading.reason}`);
    log.warn("refused a connection by its PROXY header", {
      listener,
      address,
      reason: reading.reason,
    });
    return undefined;
  }
  return reading.header;
}

/**
 * A connection from a listed address must begin with a PROXY header. Every other connection is a
 * direct client. Only the client's address is taken from the header, never a user name. The proxy
 * is identified only by its IP address, which is not secure enough to authenticate users.
 */
export function trustedProxyLayer(proxies: readonly string[]): Layer {
  const isProxy = inNetworks(proxies);
  return async (below, context) => {
    if (!isProxy(below.address)) return below;
    const header = await awaitHeader(below, context, readEitherProxyHeader);
    return header && { ...below, address: header.source ?? below.address };
  };
}

/** For a Unix socket with `proxy_protocol`, where the header may also give a user name. */
export const proxyLayer: Layer = async (below, context) => {
  const header = await awaitHeader(below, context, readProxyHeader);
  if (header === undefined) return undefined;
  const { link, address } = below;
  const { log, listener } = context;
  const { source, tls } = header;
  const client = source ?? address;
  const proved = believedName(tls);
  if (proved !== undefined) {
    log.info("the proxy vouches for a client", { listener, address: client, principal: proved });
  } else if (tls !== undefined && tls.used && tls.verifyResult !== 0) {
    log.info("the proxy could not verify a client's certificate, which therefore names nobody", {
      listener,
      address: client,
      verify_result: tls.verifyResult,
    });
  }
  return { link, address: client, certified: proved !== undefined, proved };
};

/** Reads exactly the bytes of the PROXY header. Returns undefined if the stream ends first. */
async function readHeader(
  link: ByteLink,
  parse: typeof readProxyHeader,
): Promise<Exclude<ProxyReading, { state: "incomplete" }> | undefined> {
  let bytes = new Uint8Array(0);
  for (let have = 0;;) {
    const reading = parse(bytes.subarray(0, have));
    if (reading.state !== "incomplete") return reading;
    if (reading.needed > bytes.length) {
      const grown = new Uint8Array(reading.needed);
      grown.set(bytes);
      bytes = grown;
    }
    const count = await link.read(bytes.subarray(have, reading.needed));
    if (count === null) return undefined;
    have += count;
  }
}
