/** Where a setting comes from: a flag, a variable, the file or a default. */
import assert from "node:assert/strict";
import { loadCredentials } from "../../src/auth/credentials.ts";
import { closedListeners } from "../../src/config/closed_listeners.ts";
import { Findings } from "../../src/config/yaml/finding.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { writeOut } from "../../src/config/output.ts";
import { NO_FILE, variablesOf } from "../../src/config/defaults/overrides.ts";
import { ignoredVariableWarnings } from "../../src/config/defaults/ignored_variables.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";
import { accepted, broker, LEAST, load } from "./support.ts";

const LOGIN = { SAGUIN_USER: "anna", SAGUIN_PASSWORD: "hunter2" };

/** Loads `text`, or no file at all if it is undefined. */
function given(text, environment = {}, flags = {}, others = {}) {
  const overrides = { variables: variablesOf(environment), ...flags };
  if (text !== undefined) return load(text, others, { overrides });
  return loadConfiguration(NO_FILE, { ...DEFAULT_LOAD_OPTIONS, overrides });
}

/** The addresses of the MQTT, AMQP and operations listeners, with `|` between the three. */
function addresses(...what) {
  const { mqtt, amqp, operations } = accepted(given(...what));
  return [mqtt, amqp, operations].map((service) =>
    (service?.listeners ?? []).map((it) => it.address?.text ?? it.socket).join(",")
  ).join("|");
}

function database(...what) {
  const { storage } = accepted(given(...what));
  return storage.providers.get(storage.default).filePath;
}

const closed = (text, environment = {}) =>
  closedListeners(accepted(given(text, environment)), environment);

const refusal = (...what) => given(...what).findings ?? "accepted";

Deno.test("a file with only channels gets loopback listeners, a database beside it, no period and 256MiB", () => {
  const text = "channels: {log: {type: append}}";
  assert.equal(addresses(text), "127.0.0.1:1883||127.0.0.1:9883");
  assert.equal(database(text), "/etc/saguin/saguin-data/saguin.db");
  const [provider] = accepted(given(text)).storage.providers.values();
  assert.equal(provider.pageSize, 512);
  const [log] = accepted(given(text)).channels;
  assert.deepEqual(
    [log.retentionPeriodMs, log.yieldAfterMs, log.retentionBytes],
    [undefined, 604_800_000, 2 ** 28],
  );
  assert.equal(database(undefined), `${Deno.cwd()}/saguin-data/saguin.db`);
});

Deno.test("02b 20.1 a listener without an address is on the loopback, however much else is written", () => {
  for (const text of [LEAST, broker("operations:"), broker("mqtt: {listen: {tcp: {}}}")]) {
    assert.equal(addresses(text), "127.0.0.1:1883||127.0.0.1:9883");
  }
  assert.equal(addresses(broker("mqtt: {listen: {}}")), "127.0.0.1:1883||127.0.0.1:9883");
  assert.match(refusal(broker("mqtt: {listen: {tcp: []}}")), /listen\.tcp/);
});

Deno.test("05 2.1 only a page that nothing names gives way, also to a listener of its own file", () => {
  const givesWay = (...what) => accepted(given(...what)).operations.givesWay === true;
  assert.ok(givesWay(LEAST) && givesWay(undefined) && givesWay(LEAST, LOGIN));
  assert.ok(!givesWay(broker("operations:")) && !givesWay(LEAST, { SAGUIN_HTTP_PORT: "9883" }));
  assert.equal(addresses(broker("start_link: false")), "127.0.0.1:1883||");
  assert.equal(addresses(broker("mqtt: {listen: {ws: {address: ':9883'}}}"), LOGIN), ":9883||");
  assert.equal(addresses(LEAST, {}, { port: "9883" }), "127.0.0.1:9883||");
});

Deno.test("keys that lone carriage returns hide in a comment are not replaced by defaults", () => {
  const text = "# mine\rbroker:\r  mqtt: {password_file: /p}\r";
  assert.match(refusal(text), /carriage return alone/);
  assert.equal(refusal(text.replaceAll("\r", "\r\n")), "accepted");
});

Deno.test("several providers need a default, and each gets a file of its own", () => {
  const two = "broker: {storage: {providers: {a: {}, b: {}}}}";
  assert.match(refusal(two), /broker.storage.default is missing/);
  const named = { SAGUIN_BROKER__STORAGE__DEFAULT: "b" };
  assert.equal(database(two, named), "/etc/saguin/saguin-data/b.db");
});

Deno.test("a relative path starts at the file that has it, and at the working directory otherwise", () => {
  const text = "broker:\n  pid_file: ../p\n  storage:\n    providers: [!include sub/p.yaml]";
  const others = { "/etc/saguin/sub/p.yaml": "main: {file_path: ./x.db}" };
  assert.equal(accepted(given(text, {}, {}, others)).pidFile, "/etc/p");
  assert.equal(database(text, {}, {}, others), "/etc/saguin/sub/x.db");
  const moved = { SAGUIN_BROKER__STORAGE__PROVIDERS__MAIN__FILE_PATH: "y.db" };
  assert.equal(database(text, moved, {}, others), `${Deno.cwd()}/y.db`);
});

Deno.test("flags outrank __ variables, which outrank the file, which outranks short names", () => {
  const text = broker("mqtt: {listen: {tcp: {address: 127.0.0.1:1}}}");
  const short = { SAGUIN_MQTT_PORT: "2", SAGUIN_BIND: "::1", SAGUIN_DATA: "/short" };
  const long = { ...short, SAGUIN_BROKER__MQTT__LISTEN__TCP__ADDRESS: "127.0.0.3:3" };
  assert.equal(addresses("", short), "[::1]:2||[::1]:9883");
  assert.equal(addresses(text, short), "127.0.0.1:1||[::1]:9883");
  assert.equal(addresses(text, long), "127.0.0.3:3||[::1]:9883");
  assert.equal(addresses(text, long, { port: "4" }), "127.0.0.3:4||[::1]:9883");
  assert.equal(
    addresses(LEAST, { SAGUIN_MQTT_PORT: "2", SAGUIN_HTTP_PORT: "3" }),
    "127.0.0.1:2||127.0.0.1:3",
  );
  assert.equal(database("", short), "/short/saguin.db");
  assert.equal(database(text, short), "/data/b.db");
  assert.equal(database(text, short, { data: "/flag/" }), "/flag/b.db");
});

Deno.test("SAGUIN_BIND lets other machines in only with a login or a choice of anonymous access", () => {
  const open = { SAGUIN_BIND: "0.0.0.0", SAGUIN_AMQP_PORT: "5672" };
  for (const text of [undefined, "channels:"]) {
    assert.equal(addresses(text, open), "0.0.0.0:1883|0.0.0.0:5672|127.0.0.1:9883");
    const [mqtt, amqp] = closed(text, open);
    assert.match(mqtt.cures, /^set SAGUIN_USER .* SAGUIN_BROKER__MQTT__ALLOW_ANONYMOUS=true$/);
    const cured = Object.fromEntries([amqp.cures.split(" ").at(-1).split("=")]);
    assert.deepEqual(closed(text, { ...open, ...cured }), [mqtt]);
    assert.deepEqual(closed(text, { ...open, ...LOGIN }), []);
    assert.equal(addresses(text, { ...open, ...LOGIN }), "0.0.0.0:1883|0.0.0.0:5672|0.0.0.0:9883");
    const anonymous = (value) => ({ ...open, SAGUIN_BROKER__MQTT__ALLOW_ANONYMOUS: value });
    assert.equal(addresses(text, anonymous("TRUE")), "0.0.0.0:1883|0.0.0.0:5672|127.0.0.1:9883");
    assert.deepEqual(closed(text, anonymous("true")), []);
    assert.match(refusal(text, anonymous("false")), /admits nobody/);
    const users = { ...open, SAGUIN_BROKER__AUTH__USERS: "{}" };
    assert.equal(addresses(text, users), "0.0.0.0:1883|0.0.0.0:5672|127.0.0.1:9883");
    const unasked = { ...users, SAGUIN_BROKER__MQTT__LISTEN__TCP__LOGIN_SOURCES: "[]" };
    assert.match(refusal(text, unasked), /admits nobody/);
  }
  const address = { SAGUIN_BROKER__MQTT__LISTEN__TCP__ADDRESS: ":1883" };
  assert.match(closed(undefined, address)[0].cures, /^set SAGUIN_USER/);
  assert.equal(addresses(undefined, { SAGUIN_BIND: "*", ...LOGIN }), ":1883||:9883");
});

Deno.test("a listener that faces the network admits nobody without logins or a written consent", () => {
  const paths = (...lines) => closed(broker(...lines)).map(({ path }) => path.slice(7));
  const both = "listen: {ws: {address: 192.0.2.1:1}, tcp: {address: '*:2'}}";
  assert.deepEqual(paths(`mqtt: {${both}}`), ["mqtt.listen.tcp", "mqtt.listen.ws"]);
  assert.deepEqual(paths(`mqtt: {${both}, allow_anonymous: true}`), []);
  assert.deepEqual(paths(`mqtt: {${both}, password_file: /p}`), []);
  assert.deepEqual(paths(`mqtt: {${both}}`, "auth: {users: {}}"), []);
  assert.deepEqual(paths("mqtt: {listen: {tcp: {address: localhost:1}}}"), []);
  const others = ["amqp", "http"].map((it, i) => `${it}: {listen: {tcp: {address: ':${i + 1}'}}}`);
  assert.deepEqual(paths(...others), ["amqp.listen.tcp", "http.listen.tcp"]);
  assert.deepEqual(paths(...others, "mqtt: {allow_anonymous: true}"), ["amqp.listen.tcp"]);
});

Deno.test("TLS admits nameless clients from the network only if each must show a certificate", () => {
  const admits = (tls, more = "") => {
    const keys = `address: ':1', tls: {cert_file: /c, key_file: /k${tls}}${more}`;
    const text = broker(`mqtt: {listen: {tcp: {${keys}}}}`);
    if (closed(text).length > 0) return "nobody";
    return accepted(given(text)).mqtt.listeners[0].allowAnonymous ? "nameless" : "named";
  };
  const optional = ", client_ca_file: /ca, require_certificate: false";
  assert.equal(admits(""), "nobody");
  assert.equal(admits(optional), "named");
  assert.equal(admits(optional, ", user_from_certificate: false"), "nobody");
  assert.equal(admits(", client_ca_file: /ca", ", user_from_certificate: false"), "nameless");
});

Deno.test("the variables of Kubernetes, empty ones and unknown ones change nothing", () => {
  const environment = {
    SAGUIN_MQTT_PORT: "tcp://10.0.0.1:1883",
    SAGUIN_AMQP_PORT: "tcp://10.0.0.1:5672",
    SAGUIN_PORT_1883_TCP: "tcp://10.0.0.1:1883",
    SAGUIN_DATA: "",
    SAGUIN_CACHE: "/cache",
    SAGUIN_BROKER__LOG_LEVL: "debug",
  };
  assert.equal(writeOut(given("", environment).settings), writeOut(given("").settings));
  assert.deepEqual(ignoredVariableWarnings(environment, []), [
    "SAGUIN_BROKER__LOG_LEVL names no configuration key, and is ignored",
  ]);
});

Deno.test("an error names its variable or flag", () => {
  const wrong = {
    SAGUIN_MQTT_PORT: "65536",
    SAGUIN_HTTP_PORT: "1883",
    SAGUIN_AMQP_PORT: "x",
    SAGUIN_BIND: "127.0.0.1:1883",
    SAGUIN_INGEST: "a/#/b:t",
    SAGUIN_BROKER__LOG_LEVEL: "loud",
    SAGUIN_BROKER__LIMITS: "{",
    SAGUIN_INGEST__ROUTES__3__TABLE: "t",
    SAGUIN_PASSWORD: "alone",
  };
  for (const [name, value] of Object.entries(wrong)) {
    assert.ok(refusal("", { [name]: value }).includes(name), name);
  }
  assert.match(
    refusal("", { SAGUIN_USER: "a", SAGUIN_PASSWORD_FILE: "/no" }),
    /SAGUIN_PASSWORD_FILE/,
  );
  assert.match(refusal("", { ...LOGIN, SAGUIN_USER: "a:b" }), /SAGUIN_USER "a:\*\*\*"/);
  assert.match(refusal("", {}, { port: "x" }), /--port:\n.*is no port/);
  const level = "broker: {log_level: '${env:SAGUIN_L}'}";
  assert.match(refusal(level), /1:21 SAGUIN_L is not set/);
  assert.match(refusal(level, { SAGUIN_L: "loud" }), /"loud" \(from SAGUIN_L\) is not a log level/);
});

Deno.test("__ variables reach named sections, items of lists and lists", () => {
  const text = "channels: {Hall-1: {type: append}}\n" +
    "broker: {mqtt: {listen: {tcp: [{name: a, address: ':1'}, {name: b, address: ':2'}]}}}";
  const tcp = "SAGUIN_BROKER__MQTT__LISTEN__TCP__";
  const { channels, mqtt } = accepted(given(text, {
    SAGUIN_CHANNELS__HALL_1__RETENTION_PERIOD: "1h30m",
    SAGUIN_CHANNELS__NEW__TYPE: "latest",
    [`${tcp}1__TRUSTED_PROXIES`]: "[10.0.0.0/8]",
    [`${tcp}B__ADDRESS`]: ":3",
    [`${tcp}C__ADDRESS`]: ":4",
  }));
  assert.deepEqual(channels.map((it) => [it.name, it.retentionPeriodMs]), [
    ["Hall-1", 5_400_000],
    ["new", undefined],
  ]);
  assert.deepEqual(mqtt.listeners.map(({ address }) => address.port), [1, 3, 4]);
  assert.deepEqual(mqtt.listeners[0].address.trustedProxies, ["10.0.0.0/8"]);
  assert.match(refusal(text, { [`${tcp}ADDRESS`]: ":3" }), /fits 2 items/);
});

Deno.test("the variable that switches presence on or off keeps its other keys", () => {
  const presence = (...what) => {
    const { enabled, node } = accepted(given(...what)).presence;
    return [enabled, node];
  };
  const on = { SAGUIN_BROKER__PRESENCE: "true" };
  const node = { SAGUIN_BROKER__PRESENCE__NODE: "north" };
  const off = broker("presence: {enabled: false, node: north}");
  assert.deepEqual(presence(undefined, { ...on, ...node }), [true, "north"]);
  assert.deepEqual(presence(off, on), [true, "north"]);
  assert.deepEqual(presence(broker("presence: false"), node), [false, "north"]);
  assert.equal(presence(broker("presence: true"), { SAGUIN_BROKER__PRESENCE: "false" })[0], false);
  assert.match(refusal(undefined, { SAGUIN_BROKER__PRESENCE: "1" }), /write true or false/);
});

Deno.test("SAGUIN_INGEST splits routes at commas, and each route at its last colon", () => {
  const { ingest } = accepted(given("", { SAGUIN_INGEST: "sensors/#:readings, a:b/+/pos:pings," }));
  assert.deepEqual(ingest.routes, [
    { filter: "sensors/#", table: "readings" },
    { filter: "a:b/+/pos", table: "pings" },
  ]);
});

Deno.test("a reference gives a value and never YAML, and only SAGUIN_ variables can be read", () => {
  const text =
    "broker: {id: 'at-${env:SAGUIN_SITE}', limits: {max_connections: '${env:SAGUIN_N:-7}'}}";
  const { brokerId, limits } = accepted(given(text, { SAGUIN_SITE: "a: ${env:SAGUIN_X}, $&" }));
  assert.deepEqual([brokerId, limits.maxConnections], ["at-a: ${env:SAGUIN_X}, $&", 7]);
  assert.match(refusal("broker: {id: '${env:HOME}'}", { HOME: "/h" }), /HOME cannot be read/);
  assert.match(refusal(LEAST.replace("id: b", "id: '${env:HOME}'")), /HOME cannot be read/);
});

Deno.test("no secret is in the output or in an error, and the output loads to the same login", () => {
  const url = (host) =>
    `broker: {storage: {providers: {db: {url: "postgresql://u:\${env:SAGUIN_X}@${host}/d"}}}}`;
  const environment = { ...LOGIN, SAGUIN_X: "hunter2", SAGUIN_BROKER__ID: "b" };
  assert.doesNotMatch(writeOut(given(url("h"), environment).settings), /hunter2/);
  assert.doesNotMatch(refusal(url("h:x"), { SAGUIN_X: "a/b@hunter2" }), /hunter2|accepted/);
  assert.doesNotMatch(
    writeOut(given("broker: {id: '${env:SAGUIN_PASSWORD}'}", LOGIN).settings),
    /hunter2/,
  );

  const peer = { SAGUIN_BRIDGES__UP__PEER: "tcp://u:hunter2@127.0.0.1:1" };
  assert.doesNotMatch(refusal("", peer), /hunter2|accepted/);
  const misplaced = "broker: {mqtt: {password_file: '${env:SAGUIN_PASSWORD}'}}";
  assert.doesNotMatch(refusal(misplaced, LOGIN), /hunter2|accepted/);

  const output = writeOut(given("", LOGIN).settings);
  const hash = (environment) => {
    const findings = new Findings();
    const { listeners } = loadCredentials(
      accepted(given(output, environment)),
      Deno.readFileSync,
      findings,
    );
    return findings.empty
      ? listeners.get("tcp").passwords.credentials.get("anna").hash
      : findings.report("");
  };
  assert.match(hash(LOGIN), /^\$7\$/);
  assert.equal(hash(LOGIN), hash(LOGIN), "a restart would look like a changed password");
  assert.match(hash({}), /SAGUIN_USER is not set/);
});
