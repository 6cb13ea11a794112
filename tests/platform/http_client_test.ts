import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { createServer } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import * as fc from "fast-check";
import { HttpClient, HttpTimeout } from "../../src/platform/http/client.ts";
import { LineEnds } from "../../src/platform/http/line_ends.ts";
import { Certified } from "../support/certificates.ts";
import { checkHttpsCases } from "../support/https_cases.ts";
import { freePort } from "../support/ports.ts";
import { seeded } from "../support/random.ts";
import { until } from "../support/wait.ts";

const OK = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
const GET = { method: "GET", timeoutMs: 60_000 };
const root = Certified.authority("root");

/** A server that calls `answer` for each request head, and a client of it. */
async function pair(answer, { maxConnections = 1, certified = undefined } = {}) {
  const sockets = [];
  const heads = [];
  const serve = (socket) => {
    sockets.push(socket);
    socket.on("error", () => {}).on("data", (bytes) => {
      if (!/^(GET|POST) /.test(bytes.toString("latin1", 0, 5))) return;
      heads.push(String(bytes));
      answer(socket, heads.length);
    });
  };
  const server = certified
    ? createTlsServer({ cert: certified.cert, key: certified.key }, serve)
    : createServer(serve);
  const port = freePort();
  await once(server.listen(port, "127.0.0.1"), "listening");
  const url = new URL(`${certified ? "https://localhost" : "http://127.0.0.1"}:${port}/a?b=c`);
  const client = new HttpClient({ url, maxConnections, tls: () => ({ ca: root.cert }) });
  return {
    client,
    sockets,
    heads,
    async [Symbol.asyncDispose]() {
      client.close();
      for (const socket of sockets) socket.destroy();
      await once(server.close(), "close");
    },
  };
}

for (const version of [undefined, 1, 3]) {
  Deno.test(`requests share a connection, and survive its end (certificate: ${version})`, async () => {
    const certified = version &&
      root.issue({ commonName: "localhost", dns: ["localhost"], version });
    await using it = await pair((socket, n) => n === 4 ? socket.destroy() : socket.write(OK), {
      certified,
    });
    const post = { ...GET, method: "POST", body: "é" };
    await it.client.request(post);
    const opened = it.sockets.length;
    for (let i = 0; i < 2; i++) assert.equal(String((await it.client.request(post)).body), "ok");
    assert.equal(it.sockets.length, opened);
    assert.match(it.heads[0], /^POST \/a\?b=c HTTP\/1.1\r\n.*content-length: 2\r\n/is);
    assert.equal((await it.client.request(post)).status, 200);
    assert.equal(it.heads.length, 5);
  });
}

Deno.test("the pool is bounded, and a request that waits can be aborted", async () => {
  let holds = true;
  await using it = await pair((socket) => holds || socket.write(OK), { maxConnections: 20 });
  const all = Array.from({ length: 200 }, () => it.client.request(GET));
  await until("20 requests", () => it.heads.length === 20);
  const abort = new AbortController();
  const aborted = it.client.request({ ...GET, signal: abort.signal });
  abort.abort(new Error("enough"));
  await assert.rejects(aborted, /enough/);
  await assert.rejects(it.client.request({ ...GET, timeoutMs: 1 }), HttpTimeout);
  holds = false;
  for (const socket of it.sockets) socket.write(OK);
  await Promise.all(all);
  assert.deepEqual([it.sockets.length, it.heads.length], [20, 200]);
});

Deno.test("every form of an answer is read, and a bad one is an error", async () => {
  let text;
  await using it = await pair((socket) => socket.end(text));
  const ask = (answer, more = {}) => (text = answer, it.client.request({ ...GET, ...more }));
  const chunked =
    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n";
  for (const good of [chunked, "HTTP/1.0 200 OK\r\n\r\nok", `HTTP/1.1 100 Continue\r\n\r\n${OK}`]) {
    assert.equal(String((await ask(good)).body), "ok");
  }
  const moved = await ask("HTTP/1.1 307 Moved\r\nLocation: /b\r\nContent-Length: 0\r\n\r\n");
  assert.deepEqual([moved.status, moved.headers.get("location")], [307, "/b"]);
  await assert.rejects(ask(OK, { maxAnswerBytes: 1 }), /longer than 1 bytes/);
  assert.equal((await ask(OK, { maxAnswerBytes: 1, ignoresBody: true })).status, 200);
  for (const broken of [OK.slice(0, -1), chunked.replace("1\r\nk", "zz")]) {
    assert.equal((await ask(broken, { ignoresBody: true })).status, 200);
  }
  await assert.rejects(ask(OK.slice(0, -1)), /breaks off/);
  await assert.rejects(ask("SSH-2.0\r\n"), /not valid HTTP/);
  await assert.rejects(
    ask(`HTTP/1.1 200 OK\r\nA: ${"a".repeat(40_000)}\r\n\r\n`),
    /not valid HTTP/,
  );
  await assert.rejects(ask(""), /without an answer/);
});

Deno.test("lines may end in LF alone, and an ambiguous length stays an error", async () => {
  let text;
  await using it = await pair((socket) => socket.write(text));
  const ask = (answer) => (text = answer, it.client.request(GET));
  const chunked = "HTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n2\nok\n0\n\n";
  const plain = OK.replaceAll("\r", "");
  for (const good of [plain, chunked, `HTTP/1.1 100 Continue\n\n${plain}`, OK.replace("\r", "")]) {
    assert.equal(String((await ask(good)).body), "ok");
  }
  assert.equal((await ask("HTTP/1.1 204\n\n")).status, 204);
  assert.equal(it.sockets.length, 1);
  await assert.rejects(ask(chunked.replace("\n", "\nContent-Length: 1\n")), /not valid HTTP/);
});

Deno.test("completing line ends changes no body, wherever the answer is cut", async () => {
  const text = fc.string({ unit: fc.constantFrom("\r", "\n", "0", "a"), minLength: 1 });
  const answer = (chunks, isChunked, end) =>
    `HTTP/1.1 100 Continue${end}${end}HTTP/1.1 200 OK${end}` +
    (isChunked
      ? `Transfer-Encoding: chunked${end}${end}` +
        chunks.map((it) => `${it.length.toString(16)};a=b${end}${it}${end}`).join("") +
        `0${end}a: b${end}${end}`
      : end + chunks.join(""));
  const drawn = [fc.array(text), fc.boolean(), fc.constantFrom("\n", "\r\n"), fc.nat(40)];
  await fc.assert(
    fc.property(...drawn, (chunks, isChunked, end, size) => {
      const lineEnds = new LineEnds();
      const pieces = answer(chunks, isChunked, end).match(new RegExp(`.{1,${size + 1}}`, "gs"));
      const completed = pieces.map((piece) => lineEnds.complete(Buffer.from(piece))).join("");
      assert.equal(completed, answer(chunks, isChunked, "\r\n"));
    }),
    { seed: seeded("line ends").seed | 0, numRuns: 300 },
  );
});

Deno.test("a GET with a body has its length, and no request asks for compression", async () => {
  await using it = await pair((socket) => socket.write(OK));
  await it.client.request({ ...GET, body: "é" });
  await it.client.request(GET);
  assert.match(it.heads[0], /\r\ncontent-length: 2\r\n/i);
  assert.doesNotMatch(it.heads[1], /content-length|transfer-encoding/i);
  for (const head of it.heads) assert.match(head, /\r\naccept-encoding: identity\r\n/);
});

Deno.test("the deadline covers the body of the answer, unless the body is ignored", async () => {
  await using it = await pair((socket) => socket.write(OK.slice(0, -1)));
  await assert.rejects(it.client.request({ ...GET, timeoutMs: 100 }), HttpTimeout);
  assert.equal((await it.client.request({ ...GET, ignoresBody: true })).status, 200);
});

Deno.test("a body that waits behind its head arrives, and no earlier answer is a success", async () => {
  const post = { ...GET, method: "POST", body: "POST body" };
  await using it = await pair((socket) => it.heads.at(-1).endsWith("body") && socket.write(OK));
  assert.equal((await it.client.request({ ...post, bodyAfterMs: 20 })).status, 200);
  await using hasty = await pair((socket) => socket.write(OK));
  await assert.rejects(hasty.client.request({ ...post, bodyAfterMs: 60_000 }), /before it had/);
});

Deno.test("nothing can add a header or change the host", async () => {
  await using it = await pair((socket) => socket.write(OK));
  for (
    const headers of [{ a: "b\r\nc: d" }, { "a: b\r\nc": "d" }, { Host: "b" }, { a: "\u010a" }]
  ) {
    await assert.rejects(it.client.request({ ...GET, headers }), /a header/);
  }
  for (const path of ["http://localhost/", "/a b", "/a\r\nb: c"]) {
    await assert.rejects(it.client.request({ ...GET, path }), /path/);
  }
  assert.deepEqual(it.sockets, []);
});

Deno.test("an HTTPS request is sent only to a verified server", () =>
  checkHttpsCases(async ({ origin, trusted }) => {
    const tls = () => ({ ca: trusted });
    const client = new HttpClient({ url: new URL(origin), maxConnections: 1, tls });
    return await client.request(GET).then(() => "answered", String).finally(() => client.close());
  }));
