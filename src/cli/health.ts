/**
 * Implements `--health`, which asks the broker of a configuration whether it works. A standby that
 * waits counts as healthy, because a restart would not help it.
 */
import { Buffer } from "node:buffer";
import type { Address, Configuration } from "../config/configuration.ts";
import { plain } from "../config/finding.ts";
import { reason } from "../config/walk.ts";
import { healthSocketName, plainHttpListener } from "../server/health_socket.ts";

/** The time that the broker has to answer. It is longer than the broker's own limit for `/health`. */
const ANSWER_MS = 8_000;

/** The most bytes that are read of an answer. Another program may have the broker's port. */
const LONGEST_ANSWER_BYTES = 4_096;

const REQUEST = "GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";

interface HealthStreams {
  readonly stdout: (text: string) => void;
  readonly stderr: (text: string) => void;
}

/** Runs `--health`. Returns 0 if the broker is healthy, and 1 if it is not. */
export async function health(configuration: Configuration, on: HealthStreams): Promise<number> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<string>((resolve) => {
    timer = setTimeout(() => resolve(`no answer within ${ANSWER_MS / 1000}s`), ANSWER_MS);
  });
  const asked = statusOf(configuration).catch((error) => `no answer: ${reason(error)}`);
  const status = await Promise.race([asked, late]);
  clearTimeout(timer);
  if (status === "ok" || status === "standby") {
    on.stdout(`${status}\n`);
    return 0;
  }
  on.stderr(
    `saguin: the broker of ${plain(configuration.file)} is not healthy: ${plain(status)}\n`,
  );
  return 1;
}

async function statusOf(configuration: Configuration): Promise<string> {
  const http = plainHttpListener(configuration);
  if (http !== undefined) {
    using connection = await connect(http.kind === "unix" ? http.socket : http.address);
    await connection.write(new TextEncoder().encode(REQUEST));
    return await readStatus(connection);
  }
  const socket = healthSocketName(configuration);
  if (socket !== undefined) {
    using connection = await connect(socket);
    return await readStatus(connection);
  }
  // Without abstract sockets, an open MQTT listener is the only sign of a running broker.
  const [mqtt] = configuration.mqtt.listeners;
  (await connect(mqtt.kind === "unix" ? mqtt.socket : mqtt.address)).close();
  return "ok";
}

/** Connects to a listener of this machine. A listener on all interfaces is reached over loopback. */
function connect(to: Address | string): Promise<Deno.Conn> {
  if (typeof to === "string") {
    return Deno.connect({ transport: "unix", path: to.replace(/^@/, "\0") });
  }
  const everywhere = to.host === "" || to.host === "0.0.0.0";
  const hostname = everywhere ? "127.0.0.1" : to.host === "::" ? "::1" : to.host;
  return Deno.connect({ hostname, port: to.port });
}

/** Reads an answer up to its `status` field, and returns that field. */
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
