/**
 * Generates mosquitto installations, and sends the same clients to mosquitto and to the translated
 * saguin. saguin must not admit a client, accept a publish or deliver a message that mosquitto refuses.
 */
import assert from "node:assert/strict";
import { connect } from "node:tls";
import * as fc from "fast-check";
import { hashPasswordRepeatably, writeHash } from "../../../src/passwords/hash.ts";
import { Installed } from "../../mosquitto/installed.ts";
import { WebSocketCarriage } from "../../mqtt/listeners/clients.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { Certified, der, distinguishedName } from "../../support/certificates.ts";
import { seeded } from "../../support/random.ts";
import { WireClient } from "../../support/wire.ts";
import { mosquitto } from "./mosquitto.ts";

const [root, second, foreign] = ["root", "second", "foreign"].map((name) =>
  Certified.authority(name)
);
const middle = root.issue({ commonName: "middle", authority: true });
const rootless = foreign.issue({ commonName: "rootless", authority: true });
const server = middle.issue({ commonName: "localhost", dns: ["localhost"] });
const organisation = der(0x31, der(0x30, der(6, Uint8Array.of(85, 4, 10)), der(12, utf8("Ö, 1"))));
const CERTIFICATES: Record<string, Certified | undefined> = {
  ann: root.issue({ commonName: "ann" }),
  bob: root.issue({ subject: der(0x30, organisation, distinguishedName("bob").subarray(2)) }),
  revoked: root.issue({ commonName: "ann" }),
  nameless: root.issue({ subject: der(0x30, organisation), dns: ["ann"] }),
  second: second.issue({ commonName: "ann" }),
  rootless: rootless.issue({ commonName: "ann" }),
  foreign: foreign.issue({ commonName: "ann" }),
  none: undefined,
};

const TOPICS = ["a/1", "a/ann", "a/bob", "b/dev-1", "b/ann", "c", "$x/1"];
const FILTERS = ["#", "a/#", "a/+", "a/1", "+/ann", "c", "$x/#"];
const USERS = ["ann", "bob", "b*b", "CN=ann", "CN=bob,O=\\C3\\96\\, 1"];

function utf8(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** Generates one of the lines, or no line. A higher `none` makes the line rarer. */
function maybe(none: number, ...lines: string[]): fc.Arbitrary<string> {
  return fc.oneof(
    { arbitrary: fc.constant(""), weight: none },
    { arbitrary: fc.constantFrom(...lines), weight: 1 },
  );
}

function joined(...parts: fc.Arbitrary<string>[]): fc.Arbitrary<string> {
  return fc.tuple(...parts).map((lines) => lines.filter(Boolean).join("\n"));
}

function aclLines(word: string, filters: string[]): fc.Arbitrary<string> {
  const access = fc.constantFrom("read", "write", "readwrite", "", "deny");
  return fc.array(fc.tuple(access, fc.constantFrom(...filters)), { maxLength: 4 })
    .map((lines) => lines.map((line) => [word, ...line].filter(Boolean).join(" ")).join("\n"));
}

const aclFile = joined(
  aclLines("topic", FILTERS),
  ...USERS.flatMap((user) => [fc.constant(`user ${user}`), aclLines("topic", FILTERS)]),
  aclLines("pattern", ["a/%u", "b/%c", "+/%u", "#", "a/#"]),
  fc.constant("user dev-admin\ntopic #\ntopic $x/#"),
);

const security = joined(
  maybe(0, "allow_anonymous true", "allow_anonymous true", "allow_anonymous false", ""),
  maybe(0, "password_file users", "password_file users", "password_file others", ""),
  maybe(0, "acl_file acl-0", "acl_file acl-1", ""),
  maybe(3, "allow_zero_length_clientid false"),
);

const tls = joined(
  fc.constant("certfile server.pem\nkeyfile server.key"),
  fc.constantFrom("cafile one.pem", "cafile three.pem"),
  maybe(0, "require_certificate true", "require_certificate true", "require_certificate false"),
  maybe(0, "use_identity_as_username true", "use_subject_as_username true", ""),
  maybe(1, "crlfile revoked.pem"),
);

const listener = fc.record({
  host: fc.constantFrom("", "", "127.0.0.1", "0.0.0.0", "::", "::1"),
  websocket: fc.constantFrom(false, false, false, true),
  tls: fc.oneof(fc.constant(""), tls),
  security,
  more: joined(
    maybe(2, "use_username_as_clientid true"),
    maybe(4, "max_qos 1"),
  ),
  domain: maybe(3, "socket_domain ipv4", "socket_domain ipv6"),
});

const client = fc.record({
  address: fc.constantFrom("127.0.0.1", "127.0.0.1", "127.0.0.2", "::1", "::1"),
  clientId: fc.constantFrom("dev-1", "dev-1", "dev-2", "ann", ""),
  login: fc.constantFrom(
    "",
    "",
    "ann:new",
    "ann:new",
    "ann:old",
    "bob:new",
    "b*b:new",
    "eve:new",
    "twice:old",
    "twice:new",
  ),
  certificate: fc.constantFrom("ann", "bob", ...Object.keys(CERTIFICATES)),
  /** True if the client uses no TLS, even if the listener does. */
  withoutTls: fc.constantFrom(false, false, false, false, false, false, false, true),
});

const installation = fc.record({
  security,
  prefix: maybe(3, "clientid_prefixes dev-"),
  acls: fc.tuple(aclFile, aclFile),
  listeners: fc.array(fc.tuple(listener, fc.array(client, { minLength: 10, maxLength: 10 })), {
    minLength: 6,
    maxLength: 6,
  }),
});

type Drawn<T> = T extends fc.Arbitrary<infer Value> ? Value : never;

/**
 * Returns listeners that every installation has besides its generated ones. A small random sample
 * rarely has a client that only its address, its login or its certificate keeps out.
 */
function fixedListeners(): Drawn<typeof installation>["listeners"] {
  const plain = {
    host: "::",
    websocket: false,
    tls: "",
    security: "password_file users",
    more: "",
    domain: "",
  };
  const good = {
    address: "::1",
    clientId: "dev-1",
    login: "ann:new",
    certificate: "ann",
    withoutTls: false,
  };
  const mutual =
    "certfile server.pem\nkeyfile server.key\ncafile three.pem\nrequire_certificate true";
  const certified = Object.keys(CERTIFICATES).map((certificate) => ({ ...good, certificate }));
  return [
    [plain, [
      good,
      { ...good, address: "127.0.0.1" },
      { ...good, login: "twice:old" },
      { ...good, login: "" },
    ]],
    [{ ...plain, tls: `${mutual}\nuse_identity_as_username true` }, certified],
    [{ ...plain, tls: `${mutual}\nuse_subject_as_username true\ncrlfile revoked.pem` }, certified],
  ];
}

function install(drawn: Drawn<typeof installation>, perListener: boolean): Installed {
  const installed = new Installed("included");
  const passwords = (...logins: string[]) =>
    logins.map((login) => {
      const [user, password] = login.split(":");
      return `${user}:${writeHash(hashPasswordRepeatably(utf8(password), user))}\n`;
    }).join("");
  const files = {
    "users": passwords("twice:old", "dev-admin:new", "bob:new", "b*b:new", "ann:new", "twice:new"),
    "others": passwords("dev-admin:new", "eve:new"),
    "acl-0": drawn.acls[0],
    "acl-1": drawn.acls[1],
    "server.pem": server.cert,
    "server.key": server.key,
    "one.pem": root.cert + middle.cert,
    "three.pem": root.cert + middle.cert + second.cert + rootless.cert,
    "revoked.pem": root.revoke(CERTIFICATES.revoked!),
    "mosquitto.conf": [
      `per_listener_settings ${perListener}`,
      drawn.prefix,
      `listener ${installed.port(1883)} 127.0.0.1`,
      perListener ? "password_file users" : `${drawn.security}\npassword_file users`
        .replace(/password_file \w+\n/, ""),
      ...drawn.listeners.flatMap(([each], i) => [
        // mosquitto 2.0 takes the host of a WebSocket listener as the name of an interface.
        `listener ${installed.port(i)} ${each.websocket ? "" : each.host}`,
        each.websocket ? "protocol websockets" : each.host === "" ? each.domain : "",
        each.tls,
        each.more,
        perListener ? each.security : "",
      ]),
    ].filter(Boolean).join("\n"),
  };
  for (const [name, text] of Object.entries(files)) installed.write(name, `${text}\n`);
  return installed;
}

/** Returns what a client may do: `connect`, `write TOPIC` and `read TOPIC`. */
async function rightsOf(
  port: number,
  { tls, websocket }: Drawn<typeof listener>,
  { address, clientId, login, certificate, withoutTls }: Drawn<typeof client>,
): Promise<string[]> {
  using stack = new DisposableStack();
  let wire: WireClient;
  try {
    const { cert, key } = CERTIFICATES[certificate] ?? {};
    const conn = tls !== "" && !withoutTls
      ? await connectTls(address, port, cert, key)
      : await Deno.connect({ hostname: address, port });
    stack.adopt(conn, closeIfOpen).setNoDelay(true);
    wire = WireClient.over(websocket ? await WebSocketCarriage.open(conn) : conn);
    const [userName, password] = login ? login.split(":") : [];
    await wire.connect({ clientId, userName, password });
    await wire.expectConnack();
  } catch {
    return [];
  }
  const rights = ["connect"];
  await wire.subscribe({ subscriptions: ["#", "$x/#"].map((filter) => ({ filter, qos: 0 })) });
  for (const [i, topic] of TOPICS.entries()) {
    await wire.publish({ topic, payload: "own", qos: 1, packetId: i + 1 });
  }
  // The retained messages were queued at the SUBSCRIBE, so they arrive before the PINGRESP.
  for (let answers = 0, packet; (packet = await wire.next()).type !== "pingresp";) {
    if (packet.type === "publish" && packet.retain) rights.push(`read ${packet.topic}`);
    if (packet.type !== "puback") continue;
    if (packet.reasonCode < 0x80) rights.push(`write ${TOPICS[packet.packetId - 1]}`);
    if (++answers === TOPICS.length) await wire.pingreq();
  }
  return rights;
}

/** Opens TLS with node:tls, which can name the server apart from its address. */
async function connectTls(host: string, port: number, cert?: string, key?: string) {
  const socket = connect({ host, port, servername: "localhost", ca: root.cert, cert, key });
  await new Promise((resolve, reject) => socket.once("secureConnect", resolve).on("error", reject));
  const chunks = socket[Symbol.asyncIterator]();
  let rest: Uint8Array = new Uint8Array();
  return {
    async read(buffer: Uint8Array) {
      if (rest.length === 0) rest = (await chunks.next()).value ?? rest;
      const taken = rest.subarray(0, buffer.length);
      buffer.set(taken);
      rest = rest.subarray(taken.length);
      return taken.length || null;
    },
    write: (bytes: Uint8Array) => Promise.resolve((socket.write(bytes), bytes.length)),
    setNoDelay: () => void socket.setNoDelay(true),
    close: () => void socket.destroy(),
  } as unknown as Deno.TcpConn;
}

function closeIfOpen(conn: Deno.Conn): void {
  try {
    conn.close();
  } catch (error) {
    if (!(error instanceof Deno.errors.BadResource)) throw error;
  }
}

async function allRights(installed: Installed, { listeners }: Drawn<typeof installation>) {
  const login = { clientId: "dev-admin", userName: "dev-admin", password: "new" };
  using admin = await WireClient.connected(installed.port(1883), login);
  for (const topic of TOPICS) {
    await admin.publish({ topic, payload: "kept", retain: true, qos: 1, packetId: 1 });
    await admin.expect("puback");
  }
  const rights = [];
  for (const [i, [listener, clients]] of listeners.entries()) {
    for (const client of clients) rights.push(await rightsOf(installed.port(i), listener, client));
  }
  return rights;
}

Deno.test("generated installations: saguin admits and permits nothing that mosquitto refuses", async () => {
  const seed = seeded("moved installations").below(2 ** 31);
  let [theirCount, ourCount] = [0, 0];
  const all = await fc.sample(installation, { seed, numRuns: 2 * CAMPAIGN, unbiased: true });
  for (const [round, drawn] of all.entries()) {
    drawn.listeners.push(...fixedListeners());
    using installed = install(drawn, round % 2 === 0);
    const notes = await installed.move();
    const tables = [];
    for (const start of [() => mosquitto(installed), () => installed.start()]) {
      await using _broker = await start();
      tables.push(await allRights(installed, drawn));
    }
    const [theirs, ours] = tables;
    const clients = drawn.listeners.flatMap(([at, clients], i) =>
      clients.map((client) => ({ port: installed.port(i), at, client }))
    );
    for (const [i, { port, at, client }] of clients.entries()) {
      const about = [JSON.stringify({ port, client }), installed.read("mosquitto.conf"), notes];
      // Without a password file, saguin treats every client as anonymous. The client could get the
      // same rights from mosquitto by sending no user name, so only its admission is compared.
      const typed = round % 2 === 0 && client.login !== "" &&
        !at.security.includes("password_file");
      const gained = ours[i].slice(0, typed ? 1 : undefined).filter((right) =>
        !theirs[i].includes(right)
      );
      assert.deepEqual(gained, [], [`gained: ${gained}`, ...about, ...drawn.acls].join("\n\n"));
      const line = installed.read("mosquitto.conf").split("\n").findIndex((each) =>
        each.startsWith(`listener ${port}`)
      );
      if (theirs[i].length > 0 && ours[i].length === 0 && !client.login.startsWith("twice:")) {
        assert.match(
          notes,
          new RegExp(`conf:${line + 1}: .*(left out|admits nobody|stricter)`),
          ["refused without a note", ...about].join("\n\n"),
        );
      }
    }
    theirCount += theirs.flat().length;
    ourCount += ours.flat().length;
  }
  assert.ok(ourCount > 0.6 * theirCount && ourCount > 50, `${ourCount} of ${theirCount} rights`);
});
