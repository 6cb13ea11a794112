/**
 * Implements `--health`, which checks that the running broker responds. A standby broker that waits
 * to take over counts as healthy, because a restart would not help it.
 */
import { Buffer } from "node:buffer";
import type {
  Address,
  Configuration,
  OperationsListenerConfiguration,
} from "../config/configuration.ts";
import { visible } from "../platform/text/visible.ts";
import { reason } from "../config/walk.ts";
import { healthSocketName } from "../server/health_socket.ts";
import { endsWithin } from "../platform/async/waiting.ts";
import type { OutputStreams } from "./streams.ts";

/** Longer than the broker's own timeout for a `/health` request. */
const ANSWER_MS = 8_000;

/** A limit is needed because another program may be listening on the broker's port. */
const LONGEST_ANSWER_BYTES = 4_096;

const REQUEST = "GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";

export async function health(configuration: Configuration, on: OutputStreams): Promise<number> {
  const asked = statusOf(configuration).catch((error) => `no answer: ${reason(error)}`);
  const status = await endsWithin(asked, ANSWER_MS)
    ? await asked
    : `no answer within ${ANSWER_MS / 1000}s`;
  if (status === "ok" || status === "standby") {
    on.stdout(`${status}\n`);
    return 0;
  }
  on.stderr(
    `saguin: the broker of ${visible(configuration.file)} is not healthy: ${visible(status)}\n`,
  );
  return 1;
}

type ProbedListener = Configuration["mqtt"]["listeners"][number] | OperationsListenerConfiguration;

function addressOf(listener: ProbedListener): Address | string {
  return listener.kind === "unix" ? listener.socket : listener.address;
}

async function statusOf(configuration: Configuration): Promise<string> {
  const operations = configuration.operations?.listeners ?? [];
  const socket = healthSocketName(configuration);
  if (socket !== undefined) {
    try {
      using connection = await connect(socket);
      return await readStatus(connection);
    } catch (error) {
      // A standby closes this socket when it takes over.
      if (!(error instanceof Deno.errors.ConnectionRefused) && !isReset(error)) throw error;
    }
  }
  const http = operations.find(servesPlainHttp);
  if (http !== undefined) {
    using connection = await connect(addressOf(http));
    await connection.write(new TextEncoder().encode(REQUEST));
    const status = await readStatus(connection);
    // Another broker may have the port of a page that gives way.
    if (status === "ok" && configuration.operations?.givesWay) {
      if (fixedAddress(configuration.mqtt.listeners)) await probe(configuration.mqtt.listeners);
    }
    return status;
  }
  try {
    await probe(configuration.mqtt.listeners);
    return "ok";
  } catch (error) {
    if (!configuration.standby || operations.length === 0) throw error;
    // A waiting standby opens only its operations listeners.
    await probe(operations);
    return "standby";
  }
}

function servesPlainHttp(listener: OperationsListenerConfiguration): boolean {
  if (listener.kind === "unix") return !listener.proxyProtocol;
  const { port, trustedProxies } = listener.address;
  return listener.tls === undefined && port !== 0 && trustedProxies === undefined;
}

/**
 * Connecting alone proves nothing, because the kernel accepts connections even for a frozen
 * process. So this sends nothing and waits until the broker closes the connection.
 */
async function probe(listeners: readonly ProbedListener[]): Promise<void> {
  const to = fixedAddress(listeners);
  if (to === undefined) throw new Error("no listener has a fixed port");
  using connection = await connect(to);
  try {
    await connection.closeWrite();
    await connection.read(new Uint8Array(1));
  } catch (error) {
    if (!isReset(error)) throw error;
  }
}

function fixedAddress(listeners: readonly ProbedListener[]): Address | string | undefined {
  return listeners.map(addressOf).find((it) => typeof it === "string" || it.port !== 0);
}

function isReset(error: unknown): boolean {
  return error instanceof Deno.errors.ConnectionReset || error instanceof Deno.errors.NotConnected;
}

function connect(to: Address | string): Promise<Deno.Conn> {
  if (typeof to === "string") {
    return Deno.connect({ transport: "unix", path: to.replace(/^@/, "\0") });
  }
  const everywhere = to.host === "" || to.host === "0.0.0.0";
  const hostname = everywhere ? "127.0.0.1" : to.host === "::" ? "::1" : to.host;
  return Deno.connect({ hostname, port: to.port });
}

async function readStatus(connection: Deno.Conn): Promise<string> {
  const bytes = Buffer.alloc(LONGEST_ANSWER_BYTES);
  for (let have = 0; have < bytes.length;) {
    const count = await connection.read(bytes.subarray(have));
    if (count === null) break;
    have += count;
    const status = /"status": ?"([^"]*)"/.exec(bytes.toString("latin1", 0, have));
    if (status !== null) return status[1];
  }
  return "the answer has no status";
}
