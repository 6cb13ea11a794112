/**
 * Opens all outgoing TCP connections. The runtime gives up on an address after half a second if the
 * name has another. Here the attempts overlap, as in RFC 8305, so a slow address can still win.
 */
import { once } from "node:events";
import { connect, isIP, type Socket } from "node:net";
import { abortable } from "../async/waiting.ts";
import { addressesOf } from "./lookup.ts";

/** How long an attempt runs alone before the next address is tried beside it. */
const HEAD_START_MS = 250;

/** Aborting `signal` cancels the attempt, or closes the connection if it is already open. */
export async function connectTcp(
  host: string,
  port: number,
  signal: AbortSignal,
  lookedUp?: () => void,
): Promise<Socket> {
  const attempt = async (address: string, lost: AbortSignal) => {
    const socket = closedBy(lost, connect({ host: address, port }));
    await once(socket, "connect", { signal: lost });
    return socket;
  };
  const socket = await firstConnection(host, signal, attempt, lookedUp);
  return closedBy(signal, socket).setNoDelay(true);
}

/** Returns the runtime's own kind of connection. `signal` only cancels the attempt. */
export async function connectConn(
  hostname: string,
  port: number,
  signal: AbortSignal,
): Promise<Deno.TcpConn> {
  const conn = await firstConnection(hostname, signal, async (hostname, lost) => {
    const conn = await Deno.connect({ hostname, port, signal: lost });
    if (lost.aborted) conn.close();
    else lost.addEventListener("abort", () => conn.close());
    return conn;
  });
  conn.setNoDelay(true);
  return conn;
}

/**
 * @param attempt must close its connection, open or not, when `lost` is aborted
 * @throws the error of the lookup, or those of all addresses
 */
async function firstConnection<Connection>(
  host: string,
  signal: AbortSignal,
  attempt: (address: string, lost: AbortSignal) => Promise<Connection>,
  lookedUp?: () => void,
): Promise<Connection> {
  signal.throwIfAborted();
  const addresses = byTurns(await abortable(addressesOf(host), signal));
  lookedUp?.();
  const losers = new Set<AbortController>();
  const first = Promise.withResolvers<[Connection, AbortController]>();
  const errors: unknown[] = [];
  let timer: ReturnType<typeof setTimeout> | undefined;
  const tryNext = () => {
    clearTimeout(timer);
    const address = addresses[losers.size];
    if (address === undefined) return;
    const lost = new AbortController();
    if (losers.add(lost).size < addresses.length) timer = setTimeout(tryNext, HEAD_START_MS);
    attempt(address, lost.signal).then(
      (connection) => first.resolve([connection, lost]),
      (error) => {
        if (lost.signal.aborted) return;
        if (errors.push(error) < addresses.length) tryNext();
        else first.reject(errors.length === 1 ? error : new AggregateError(errors));
      },
    );
  };
  try {
    tryNext();
    const [connection, winner] = await abortable(first.promise, signal);
    signal.throwIfAborted();
    losers.delete(winner);
    return connection;
  } finally {
    clearTimeout(timer);
    for (const loser of losers) loser.abort();
  }
}

/** Lets the two families take turns, beginning with that of the first address. */
function byTurns(addresses: readonly string[]): string[] {
  const families = [...Map.groupBy(addresses, isIP).values()];
  return addresses.flatMap((_, i) => families.flatMap((family) => family[i] ?? []));
}

export function closedBy<S extends Socket>(signal: AbortSignal, socket: S): S {
  const close = () => socket.destroy();
  if (signal.aborted) close();
  signal.addEventListener("abort", close);
  socket.once("close", () => signal.removeEventListener("abort", close));
  // A socket error must not crash the process when no caller is waiting for it any more.
  return socket.on("error", () => {});
}
