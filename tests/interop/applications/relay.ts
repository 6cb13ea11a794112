import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { freePort } from "../../support/ports.ts";
import type { Broker, Transport } from "./brokers.ts";

/** Opens another way to a broker's listener. `cut` ends it for good, without a DISCONNECT. */
export async function openRelay({ directory, ports }: Broker, transport: Transport) {
  const address = (port: number) =>
    transport === "unix" ? { path: `${directory}/${port}.sock` } : { host: "127.0.0.1", port };
  const sockets: Socket[] = [];
  const server = createServer((near) => {
    const far = connect(address(ports[transport]));
    sockets.push(near, far);
    near.on("error", () => far.destroy()).pipe(far).on("error", () => near.destroy()).pipe(near);
  });
  const port = freePort();
  await once(server.listen(address(port)), "listening");
  const cut = () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  return { port, cut, [Symbol.dispose]: cut };
}
