import type { Configuration } from "../../config/configuration.ts";
import { Listener } from "../../listeners/listener.ts";
import { hasSocket } from "../../listeners/unix_socket.ts";
import { errorText } from "../../platform/log/log.ts";

export interface TriedPort {
  readonly protocol: string;
  readonly name: string;
  readonly where: string;
  readonly port?: number;
  /** The start's error, if the address cannot be used now. */
  readonly error?: Error;
}

export function listenersOf({ mqtt, amqp, http, operations }: Configuration) {
  const parts = { MQTT: mqtt, AMQP: amqp, HTTP: http, operations };
  return Object.entries(parts).flatMap(([protocol, part]) =>
    [...part?.listeners ?? []].map((listener) => ({ protocol, listener }))
  );
}

/** Listens on each TCP address for a moment. A Unix socket is only looked at. */
export async function tryPorts(configuration: Configuration): Promise<TriedPort[]> {
  const tried: TriedPort[] = [];
  for (const { protocol, listener } of listenersOf(configuration)) {
    const { name, path } = listener;
    const where = listener.kind === "unix" ? listener.socket : listener.address.text;
    const port = listener.kind === "unix" ? undefined : listener.address.port;
    let error: Error | undefined;
    try {
      if (listener.kind !== "unix") {
        const socket = new Listener({ ...listener, tls: undefined });
        await socket.lookUp();
        socket.bind();
        socket.close();
      } else if (!where.startsWith("@")) hasSocket(where);
    } catch (cause) {
      error = port === undefined
        ? new Error(`${path}: cannot listen on ${where}: ${errorText(cause)}`, { cause })
        : cause as Error;
    }
    tried.push({ protocol, name, where, port, error });
  }
  return tried;
}
