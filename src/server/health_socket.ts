/**
 * Lets `saguin --health` ask a broker that has no plain HTTP listener. Such a broker reports its
 * state on an abstract Unix socket, which needs no file and no port. Only Linux has these sockets.
 */
import { createHash } from "node:crypto";
import { resolve } from "node:path/posix";
import type { Broker } from "../broker/broker.ts";
import { health } from "../operations/health.ts";
import { unconfirmed } from "../operations/standby.ts";
import type { Configuration, OperationsListenerConfiguration } from "../config/configuration.ts";
import { errorText, type Log } from "../platform/log.ts";

/** Returns the first operations listener that answers HTTP without TLS and without a PROXY header. */
export function plainHttpListener(
  { operations }: Configuration,
): OperationsListenerConfiguration | undefined {
  return operations?.listeners.find((listener) =>
    listener.kind === "unix"
      ? !listener.proxyProtocol
      : listener.tls === undefined && listener.address.port !== 0 &&
        listener.address.trustedProxies === undefined
  );
}

/**
 * Returns the name of the broker's socket, or undefined if the system has no abstract sockets. The
 * name depends on the configuration's path and on the MQTT addresses, which tell brokers apart.
 */
export function healthSocketName({ file, mqtt }: Configuration): string | undefined {
  if (Deno.build.os !== "linux") return undefined;
  const addresses = mqtt.listeners.map((it) => it.kind === "unix" ? it.socket : it.address.text);
  const hash = createHash("sha256").update(JSON.stringify([resolve(file), addresses]));
  return `\0saguin-health-${hash.digest("hex").slice(0, 32)}`;
}

export class HealthSocket {
  #listener: Deno.UnixListener | undefined;
  #status: () => Promise<string> = () => Promise.resolve("starting");

  constructor(private readonly configuration: Configuration, private readonly log: Log) {}

  /** Reports from now on that the broker waits as a standby. */
  standBy(): void {
    this.#report(() => Promise.resolve("standby"));
  }

  /** Reports from now on what the HTTP route `/health` would report. */
  serve(broker: Broker): void {
    const { clock, timers } = broker.context;
    this.#report(async () => {
      if (this.configuration.standby && unconfirmed(broker.providers.values())) {
        return "unconfirmed";
      }
      const { status } = await health(() => broker.publishTurn(), clock, timers);
      return status === 200 ? "ok" : "unavailable";
    });
  }

  #report(status: () => Promise<string>): void {
    this.#status = status;
    const path = healthSocketName(this.configuration);
    if (this.#listener || path === undefined || plainHttpListener(this.configuration)) return;
    try {
      this.#listener = Deno.listen({ transport: "unix", path });
    } catch (error) {
      // Another broker with the same configuration has the name, or the service may not use sockets.
      this.log.debug("saguin --health cannot reach this broker", { error: errorText(error) });
      return;
    }
    void this.#serve(this.#listener);
  }

  close(): void {
    this.#listener?.close();
    this.#listener = undefined;
  }

  /** Answers one connection at a time, so that callers cannot use up the file descriptors. */
  async #serve(listener: Deno.UnixListener): Promise<void> {
    while (this.#listener === listener) {
      try {
        using connection = await listener.accept();
        await connection.write(
          new TextEncoder().encode(JSON.stringify({ status: await this.#status() })),
        );
      } catch (error) {
        if (this.#listener !== listener) return;
        this.log.debug("a health check got no answer", { error: errorText(error) });
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      }
    }
  }
}

/** The pause after a failed answer, for example when the process is out of file descriptors. */
const RETRY_MS = 100;
