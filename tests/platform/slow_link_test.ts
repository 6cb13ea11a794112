import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { HttpClient } from "../../src/platform/http/client.ts";
import { errorText } from "../../src/platform/log/log.ts";
import { freePort } from "../support/ports.ts";
import { sleep } from "../support/wait.ts";

Deno.test("a request on a new connection has time for the round trips of a slow link", async () => {
  const [tripMs, port] = [900, freePort()];
  const server = createServer((socket) =>
    socket.once("data", () => sleep(tripMs).then(() => socket.end("HTTP/1.1 204 Done\r\n\r\n")))
  );
  await once(server.listen(port, "127.0.0.1"), "listening");
  const socket = connect(port, "127.0.0.1");
  await once(socket, "connect");
  const client = new HttpClient({
    url: new URL(`http://127.0.0.1:${port}/`),
    maxConnections: 1,
    connect: () => sleep(tripMs).then(() => socket),
  });
  assert.equal((await client.request({ method: "GET", timeoutMs: 1.5 * tripMs })).status, 204);
  client.close();
  await once(server.close(), "close");
});

Deno.test("the text of an error is never empty", () => {
  const [a, b] = [new Error("a"), new Error("b")];
  const errors = [new AggregateError([a, b, a]), new Error("", { cause: a }), new TypeError(), ""];
  assert.deepEqual(errors.map(errorText), ["a; b", "a", "TypeError", "an error without a message"]);
});
