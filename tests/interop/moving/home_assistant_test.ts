/**
 * Installations with mosquitto-go-auth, first of all that of Home Assistant's add-on. The back end
 * is a server on loopback that answers as the add-on's nginx and the Supervisor behind it do.
 */
import assert from "node:assert/strict";
import { pbkdf2Sync, randomBytes } from "node:crypto";
import { Installed } from "../../mosquitto/installed.ts";
import { freePort } from "../../support/ports.ts";
import { WireClient } from "../../support/wire.ts";
import { mosquitto } from "./mosquitto.ts";
import { rightsOf } from "./rights.ts";

const TOPICS = ["homeassistant/status", "zigbee2mqtt/lamp", "tele/plug"];
const EVERYTHING = [
  "connect",
  ...TOPICS.map((topic) => `write ${topic}`),
  "subscribe #",
  ...TOPICS.map((topic) => `get ${topic} by #`),
];

const as = (userName: string, password = `${userName}-pw`) => (
  { userName, password, clientId: `${userName}-1` }
);

/** Returns a line as the plugin's tool `pw` makes it by default, with fewer iterations. */
function passwordLine(user: string): string {
  const salt = randomBytes(16);
  const digest = pbkdf2Sync(`${user}-pw`, salt, 1_000, 64, "sha512").toString("base64");
  return `${user}:PBKDF2$sha512$1000$${salt.toString("base64")}$${digest}\n`;
}

type Question = Record<string, string | number>;

function backEnd(allows: (path: string, question: Question) => boolean) {
  const asked: string[] = [];
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: freePort(), onListen() {} },
    async (request) => {
      const [{ pathname }, question] = [new URL(request.url), await request.json()];
      asked.push(`${pathname} ${question.username}`);
      return new Response(null, { status: allows(pathname, question) ? 200 : 401 });
    },
  );
  return { asked, port: server.addr.port, [Symbol.asyncDispose]: () => server.shutdown() };
}

function supervisor() {
  return backEnd((path, { username, password }) =>
    path !== "/authentication" || (username === "maria" && password === "maria-pw")
  );
}

/** The files that the add-on writes at its start, with one user in its option `logins`. */
function addOn(backEndPort: number, customize = ""): Installed {
  const installed = new Installed("house");
  const users = ["homeassistant", "addons", "tasmota"];
  installed.write("pw", users.map(passwordLine).join(""));
  installed.write("acl", users.map((user) => `user ${user}\n`).join(""));
  installed.write(
    "mosquitto.conf",
    `protocol mqtt
user root
log_dest stdout
log_type error
log_type warning
log_type notice
log_type information
log_timestamp_format %Y-%m-%d %H:%M:%S
persistence true
persistence_location ${installed.directory}/
max_queued_messages 8192

auth_plugin /usr/share/mosquitto/go-auth.so
auth_opt_backends files,http
auth_opt_hasher pbkdf2
auth_opt_cache true
auth_opt_auth_cache_seconds 300
auth_opt_auth_jitter_seconds 30
auth_opt_acl_cache_seconds 300
auth_opt_acl_jitter_seconds 30
auth_opt_log_level error

auth_opt_files_password_path ${installed.directory}/pw
auth_opt_files_acl_path ${installed.directory}/acl

auth_opt_http_host 127.0.0.1
auth_opt_http_port ${backEndPort}
auth_opt_http_getuser_uri /authentication
auth_opt_http_superuser_uri /superuser
auth_opt_http_aclcheck_uri /acl

${customize}

listener ${installed.port(1883)}
protocol mqtt

listener ${installed.port(1884)}
protocol websockets
`,
  );
  return installed;
}

/** Has mosquitto, without the plugin, save an offline session of `user` with one waiting message. */
async function saveSession(installed: Installed, user: string, topic: string) {
  const port = installed.port(1883);
  const away = {
    ...as(user),
    clientId: "away",
    cleanStart: false,
    properties: { sessionExpiry: 600 },
  };
  installed.write(
    "open.conf",
    `listener ${port} 127.0.0.1\nallow_anonymous true\npersistence true`,
  );
  await using _mosquitto = await mosquitto(installed, "open.conf");
  using sleeper = await WireClient.connected(port, away);
  await sleeper.subscribe({ packetId: 1, subscriptions: [{ filter: topic, qos: 1 }] });
  await sleeper.expectSuback(1, [1]);
  await sleeper.disconnect();
  using sender = await WireClient.connected(port);
  await sender.publish({ topic, payload: "waiting", qos: 1, packetId: 1 });
  await sender.expectPuback(1);
  return away;
}

Deno.test("Home Assistant's add-on moves over, and admits its users and nobody else", async () => {
  await using nginx = supervisor();
  using installed = addOn(nginx.port);
  const away = await saveSession(installed, "maria", "door/bell");
  const said = await installed.move();
  assert.match(said, /auth_opt_http_host is the nginx of Home Assistant's add-on/);
  assert.doesNotMatch(said, /cannot be loaded|is passed over|left out/);
  await using broker = await installed.start();
  using sender = await WireClient.connected(broker.port, { ...as("addons"), clientId: "sender" });
  const rights = (login: object) =>
    rightsOf(broker.port, { clientId: "probe", ...login }, sender, TOPICS, ["#"]);
  for (const user of ["homeassistant", "addons", "tasmota"]) {
    assert.deepEqual(await rights(as(user)), EVERYTHING, user);
  }
  assert.deepEqual(await rights(as("homeassistant", "maria-pw")), []);
  assert.deepEqual(nginx.asked, []);
  assert.deepEqual(await rights(as("maria")), EVERYTHING);
  for (const login of [as("maria", "wrong"), as("eve"), { userName: "maria" }, {}]) {
    assert.deepEqual(await rights(login), [], JSON.stringify(login));
  }
  using sleeper = await WireClient.connected(broker.port, away);
  await sleeper.expectPublish("door/bell");
});

Deno.test("the ACL file of a customized add-on holds for the users of both back ends", async () => {
  await using nginx = supervisor();
  using installed = addOn(nginx.port, "include_dir share");
  Deno.mkdirSync(`${installed.directory}/share`);
  installed.write("share/acl.conf", "acl_file share/list\n");
  installed.write("share/list", "user addons\ntopic readwrite #\nuser maria\ntopic read tele/#\n");
  assert.match(await installed.move(), /acl\.conf:1: acl_file decides alone about topics/);
  await using broker = await installed.start();
  using sender = await WireClient.connected(broker.port, as("addons"));
  const rights = (user: string) => rightsOf(broker.port, as(user), sender, TOPICS, ["#"]);
  assert.deepEqual(await rights("maria"), ["connect", "subscribe #", "get tele/plug by #"]);
  assert.deepEqual(await rights("tasmota"), ["connect", "subscribe #"]);
});

Deno.test("the add-on's option acl_file holds, and the older acl_file line is ignored then", async () => {
  await using nginx = backEnd((path, { password }) =>
    path === "/authentication" && password === "maria-pw"
  );
  using installed = addOn(nginx.port, "acl_file older");
  installed.write("older", "pattern readwrite #\n");
  const internal = "user homeassistant\ntopic readwrite #\nuser addons\ntopic readwrite #\n";
  installed.write("acl", `user tasmota\ntopic write tele/#\n${internal}`);
  assert.doesNotMatch(await installed.move(), /role everything/);
  await using broker = await installed.start();
  using sender = await WireClient.connected(broker.port, as("addons"));
  const rights = (user: string) => rightsOf(broker.port, as(user), sender, TOPICS, ["#"]);
  assert.deepEqual(await rights("tasmota"), ["connect", "write tele/plug", "subscribe #"]);
  assert.deepEqual(await rights("maria"), ["connect"]);
  assert.deepEqual(await rights("homeassistant"), EVERYTHING);
});

Deno.test("another back end of mosquitto-go-auth still decides each topic of its users", async () => {
  await using service = backEnd((path, { username, topic, acc }) =>
    path === "/login" ? username === "maria" : path === "/acl" && topic === "tele/plug" && acc !== 2
  );
  using installed = addOn(service.port);
  installed.rewrite(/^mosquitto.conf$/, (text) => text.replace("/authentication", "/login"));
  installed.write("acl", "topic write homeassistant/status\nuser addons\ntopic #\n");
  const away = await saveSession(installed, "maria", "tele/plug");
  assert.match(await installed.move(), /backends asked the HTTP back end about the users of the/);
  await using broker = await installed.start();
  {
    using sleeper = await WireClient.connected(broker.port, away);
    await sleeper.expectPublish("tele/plug");
  }
  using sender = await WireClient.connected(broker.port, as("addons"));
  for (const user of ["maria", "tasmota"]) {
    const rights = await rightsOf(broker.port, as(user), sender, TOPICS, []);
    assert.deepEqual(rights, ["connect", "write homeassistant/status"]);
  }
});
