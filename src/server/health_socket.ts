/**
 * An abstract Unix socket on which a broker without a page answers `saguin --health` (Linux only).
 *
 * A standby opens no MQTT listener, so it needs this socket if it has no HTTP listener. The broker
 * closes the socket when it becomes active. An active broker opens it only if its page gave way, since
 * another program would then answer in its place.
 */
import { createHash } from "node:crypto";
import { resolve } from "node:path/posix";
import type { Configuration } from "../config/configuration.ts";
import { NO_FILE } from "../config/defaults/overrides.ts";
import { errorText, type Log } from "../platform/log/log.ts";
import { fromStartFolder } from "../platform/start_folder.ts";

/** Returns undefined if this broker has no such socket. Different brokers get different names. */
export function healthSocketName(configuration: Configuration): string | undefined {
  const { file, mqtt, operations, standby } = configuration;
  const mayLackPage = operations === undefined ? standby : operations.givesWay;
  if (Deno.build.os !== "linux" || !mayLackPage) return undefined;
  const addresses = mqtt.listeners.map((it) => it.kind === "unix" ? it.socket : it.address.text);
  const path = file === NO_FILE ? "" : resolve(fromStartFolder(file));
  const hash = createHash("sha256").update(JSON.stringify([path, addresses]));
  return `\0saguin-health-${hash.digest("hex").slice(0, 32)}`;
}

export class HealthSocket {
  #listener: Deno.UnixListener | undefined;

  constructor(private readonly configuration: Configuration, private readonly log: Log) {}

  answer(status: "standby" | "ok"): void {
    const path = healthSocketName(this.configuration);
    if (path === undefined) return;
    try {
      this.#listener = Deno.listen({ transport: "unix", path });
    } catch (error) {
      // Another broker with the same configuration has the name, or the service may not use sockets.
      this.log.debug("saguin --health cannot reach this broker", { error: errorText(error) });
      return;
    }
    void this.#serve(this.#listener, status);
  }

  close(): void {
    this.#listener?.close();
    this.#listener = undefined;
  }

  /** Takes one connection at a time, so that callers cannot use up the file descriptors. */
  async #serve(listener: Deno.UnixListener, status: string): Promise<void> {
    while (this.#listener === listener) {
      try {
        using connection = await listener.accept();
        await connection.write(
          new TextEncoder().encode(JSON.stringify({ status })),
        );
      } catch (error) {
        if (this.#listener !== listener) return;
        this.log.debug("a health check got no answer", { error: errorText(error) });
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      }
    }
  }
}

/** The delay after a failed answer, for example because no file descriptor was free. */
const RETRY_MS = 100;
