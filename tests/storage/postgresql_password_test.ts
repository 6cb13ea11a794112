/** Which servers get the password if the URL has no `sslmode`. It needs no database. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { createServer, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { type PostgresqlUrl, readUrl } from "../../src/config/values/postgresql_url.ts";
import { findServer, type NoPrimary } from "../../src/storage/postgresql/client/connection.ts";
import { Certified } from "../support/certificates.ts";
import { freePort } from "../support/ports.ts";

/** This is no loopback address, but a connection to it stays on this machine. */
const REMOTE = "0.0.0.0";
const SECRET = "tulip-4711";

function request(code: number, data = ""): Buffer {
  const bytes = Buffer.from(`R${"\0".repeat(8)}${data}`, "latin1");
  bytes.writeInt32BE(bytes.length - 1, 1);
  bytes.writeInt32BE(code, 5);
  return bytes;
}

const [ACCEPTED, PLAIN, MD5] = [request(0), request(3), request(5, "salt")];
const SCRAM = request(10, "SCRAM-SHA-256\0\0");
const LOGIN_REFUSED = "E\0\0\0\x17SFATAL\0C28000\0Mno\0\0";

interface Login {
  /** What the server sends, each after a message of the client. It then refuses the login. */
  readonly asks: readonly Buffer[];
  readonly presents?: Certified;
  readonly host?: string;
  readonly query?: string;
}

/** Returns the client's error, and whether it has sent the password or its MD5 hash. */
async function tried({ asks, presents, host = REMOTE, query = "" }: Login) {
  let revealed = false;
  const converse = (socket: Socket) => {
    const left = [...asks];
    socket.on("error", () => {}).on("data", (bytes: Buffer) => {
      revealed ||= bytes.includes(SECRET) || /md5[\da-f]{32}/.test(bytes.toString("latin1"));
      socket.write(left.shift() ?? LOGIN_REFUSED);
    });
  };
  const secure = presents && createTlsServer({ cert: presents.cert, key: presents.key }, converse);
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket.on("error", () => {}));
    socket.once("data", (first: Buffer) => {
      const wantsTls = first.length === 8;
      if (wantsTls) socket.write(secure ? "S" : "N");
      if (wantsTls && secure) return secure.emit("connection", socket);
      converse(socket);
      if (!wantsTls) socket.emit("data", first);
    });
  });
  const port = freePort();
  await once(server.listen(port, "127.0.0.1"), "listening");
  const url = readUrl(
    `postgresql://saguin:${SECRET}@${host}:${port}/plant?connect_timeout=60&${query}`,
  ) as PostgresqlUrl;
  const error: NoPrimary = await findServer({ url, schema: "s", passwordFile: undefined })
    .catch((error) => error);
  for (const socket of sockets) socket.destroy();
  await once(server.close(), "close");
  return { revealed, error };
}

async function assertWithheld(login: Login, why: RegExp): Promise<void> {
  const { revealed, error } = await tried(login);
  assert.equal(revealed, false, error.message);
  assert.match(error.message, /gets no password.*sslmode=verify-full.*sslmode=prefer/);
  assert.match(error.message, why);
  assert.ok(error.lasting && !error.message.includes(SECRET));
}

async function assertSent(login: Login): Promise<void> {
  const { revealed, error } = await tried(login);
  assert.ok(revealed, error.message);
}

Deno.test("a remote server without TLS gets the password only if sslmode is written", async () => {
  for (const asks of [[PLAIN], [MD5], [SCRAM, PLAIN]]) {
    for (const query of ["", "sslmode=", "require_auth=!none", "require_auth=password,md5"]) {
      await assertWithheld({ asks, query }, /does not support SSL/);
    }
  }
  for (const asks of [[PLAIN], [MD5]]) {
    for (const mode of ["disable", "prefer"]) await assertSent({ asks, query: `sslmode=${mode}` });
    for (const host of ["127.0.0.1", "localhost"]) await assertSent({ asks, host });
  }
});

Deno.test("a remote server with TLS gets the password only if its chain and name are verified", async () => {
  const authority = Certified.authority("plant");
  const roots = Deno.makeTempFileSync();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(roots) };
  Deno.writeTextFileSync(roots, authority.cert);
  const query = `sslrootcert=${roots}`;
  const presents = authority.issue({ commonName: "db", addresses: [REMOTE] });
  const another = authority.issue({ commonName: "shop", dns: ["shop.example"] });
  for (const asks of [[PLAIN], [MD5]]) {
    await assertSent({ asks, presents, query });
    await assertSent({ asks, presents, query: "sslmode=require" });
    await assertWithheld({ asks, presents }, /no trusted authority/);
    await assertWithheld({ asks, presents: another, query }, /does not match/);
  }
});

Deno.test("a server that breaks off SCRAM is not accepted, and require_auth still narrows", async () => {
  assert.match((await tried({ asks: [SCRAM, ACCEPTED] })).error.message, /without proving/);
  for (const query of ["require_auth=scram-sha-256", "require_auth=!password,!md5,!none"]) {
    for (const asks of [[PLAIN], [ACCEPTED]]) {
      const { revealed, error } = await tried({ asks, query });
      assert.ok(!revealed);
      assert.match(error.message, /method requirement/);
    }
  }
});
