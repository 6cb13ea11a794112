/** A TLS server that records what its clients say after the handshake. */
import { once } from "node:events";
import { createServer as createTcpServer } from "node:net";
import { createServer } from "node:tls";
import { freePort } from "./ports.ts";

const LOGIN_REFUSED = "E\0\0\0\x17SFATAL\0C28000\0Mno\0\0";

/** With `postgresql` it first answers PostgreSQL's request for TLS. */
export async function recordingServer({ cert, key }, { postgresql = false, ...options } = {}) {
  const heard = [];
  const sockets = new Set();
  const serve = (options) =>
    createServer({ cert, key, ...options }, (socket) => {
      socket.on("error", () => {}).once("data", (bytes) => {
        heard.push(bytes.toString("latin1"));
        socket.end(postgresql ? LOGIN_REFUSED : "bye");
      });
    });
  let secure = serve(options);
  const server = createTcpServer((socket) => {
    sockets.add(socket.on("error", () => {}));
    const begin = () => secure.emit("connection", socket);
    if (!postgresql) return begin();
    socket.once("data", () => {
      socket.write("S");
      begin();
    });
  });
  const port = freePort();
  await once(server.listen(port, "127.0.0.1"), "listening");
  return {
    port,
    heard,
    change: (options) => secure = serve(options),
    async [Symbol.asyncDispose]() {
      for (const socket of sockets) socket.destroy();
      await once(server.close(), "close");
    },
  };
}
