/** What the setup adds to a converted installation gives nobody access, and takes none. */
import assert from "node:assert/strict";
import { parse } from "yaml";
import { convertSite, type MoveChoices } from "../../src/cli/setup/mosquitto/converted_site.ts";
import { differencesOf } from "../../src/cli/setup/mosquitto/differences.ts";
import type { MosquittoState } from "../../src/cli/setup/mosquitto/saving.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";
import { Installation } from "../../src/mosquitto/installation.ts";
import { MosquittoImport } from "../../src/mosquitto/move.ts";
import { servers } from "../support/tls_listeners.ts";

const USERS = Deno.readTextFileSync(
  new URL("../../fixtures/mosquitto/house/passwd", import.meta.url),
);
const SAVES = "persistence true\npersistence_location /tmp\n";

/** Converts a running installation in this process, and writes nothing of the result. */
function site(
  conf: string,
  files: Record<string, string> = {},
  choices: Partial<MoveChoices> = {},
  state: MosquittoState = "saves",
) {
  const directory = Deno.makeTempDirSync();
  try {
    for (const [name, text] of Object.entries({ "mosquitto.conf": conf, users: USERS, ...files })) {
      Deno.writeTextFileSync(`${directory}/${name}`, text);
    }
    const move = new MosquittoImport(`${directory}/mosquitto.conf`, "/etc/saguin");
    const installation = new Installation(move);
    const converted = convertSite(installation, undefined, move, DEFAULT_LOAD_OPTIONS, {
      data: "/var/lib/saguin",
      busyPorts: [],
      backupDir: "/var/backups/saguin",
      backupFiles: true,
      tls: true,
      remotePage: false,
      phone: "",
      ...choices,
    });
    converted.configuration.valid();
    const text = (name: string) =>
      new TextDecoder().decode(converted.files.get(`/etc/saguin/${name}`));
    const { broker, bridges } = parse(text("saguin.yaml"));
    const { concerns, differences } = differencesOf(installation, move, converted, state, ["a/b"]);
    return {
      text,
      broker,
      bridges,
      tcp: broker.mqtt.listen.tcp,
      acl: parse(text("acl.yaml")),
      differences: differences.join("\n"),
      notes: converted.notes.join("\n"),
      concerns: [...concerns, ...converted.concerns].join("\n"),
    };
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

Deno.test("port 8883 gets the address, logins and rights of the one listener that faces the network", () => {
  const { tcp: [local, plain, tls], acl, broker } = site(
    `per_listener_settings true
listener 1883 127.0.0.1\nallow_anonymous true
listener 1884 192.0.2.7\npassword_file users\nacl_file acl\nmax_connections 5\n`,
    { acl: "user a\ntopic a/#\n" },
  );
  const own = { cert_file: "mqtt.pem", key_file: "mqtt.key" };
  assert.deepEqual(tls, { ...plain, name: "tls", address: "192.0.2.7:8883", tls: own });
  assert.deepEqual(acl.listeners.tls, acl.listeners[plain.name]);
  assert.notDeepEqual(acl.listeners.tls, acl.listeners[local.name]);
  // The open listener goes on ignoring the names that its clients send.
  assert.deepEqual([broker.auth, local.login_sources], [{ users: {} }, []]);
});

Deno.test("port 8883 is left out where it would be a guess or is taken", () => {
  const open = "allow_anonymous true\nlistener 1883\n";
  for (
    const [why, conf, choices] of [
      [/no listener faces/, "listener 1883 127.0.0.1\n"],
      [
        /several listeners.*For TLS, copy a listener/,
        `${open}listener 9001\nprotocol websockets\n`,
      ],
      [/is left out/, `${open}listener 1884\nmount_point a/\n`],
      [/in use/, `${open}listener 8883 127.0.0.1\n`],
      [/in use/, open, { busyPorts: [8883] }],
      [/no certificate/, open, { tls: false }],
    ] as const
  ) {
    const { notes, text } = site(conf, {}, choices);
    assert.match(notes, why);
    assert.doesNotMatch(text("saguin.yaml"), /mqtt\.pem/);
  }
  const unusable = site(`${open}listener 8884\ncertfile missing\nkeyfile missing\n`);
  assert.equal(unusable.tcp.length, 1);
  assert.match(unusable.concerns, /the listener is left out/);
});

Deno.test("an anonymous broker stays anonymous, with and without an ACL file", () => {
  for (const line of ["", "acl_file acl\n"]) {
    const { tcp, broker, notes, concerns } = site(
      `${SAVES}allow_anonymous true\n${line}listener 1883\n`,
      { acl: "topic read a/#\n" },
    );
    assert.deepEqual(tcp.map((it: Record<string, unknown>) => it.allow_anonymous), [true, true]);
    assert.deepEqual([broker.auth, broker.mqtt.password_file], [undefined, undefined]);
    assert.equal(broker.mqtt.acl_file, line ? "/etc/saguin/acl.yaml" : undefined);
    assert.match(notes, /without a password at port 1883, port 8883/);
    assert.match(concerns, line ? /ACL forbids/ : /^$/);
  }
});

Deno.test("only a client that reads every topic reads the alerts through $SYS/#", () => {
  const conf = "listener 1883\npassword_file users\nacl_file acl\n";
  const acl = "user all\ntopic #\ntopic read $SYS/#\nuser watcher\ntopic read $SYS/#\n";
  const denial = { topic: "$SYS/alerts/#", deny: ["read"] };
  const { roles } = site(conf, { acl }).acl;
  assert.deepEqual(roles["user-watcher"].at(-1), denial);
  assert.equal(roles["user-all"].length, 2);
  const withSecret = site(conf, { acl: `${acl}pattern deny secret/#\n` }).acl.roles;
  assert.deepEqual(withSecret["user-all"].at(-1), denial);
});

Deno.test("a bridge keeps its name and gets copies of its files, beside the phone's", () => {
  const { cert, key } = servers.issue({ commonName: "gateway" });
  const { bridges, text, concerns } = site(
    `${SAVES}connection phone\naddress centre.example:8883\ntopic a/# out 1
bridge_cafile ca.pem\nbridge_certfile mqtt.pem\nbridge_keyfile mqtt.key\n`,
    { "ca.pem": servers.cert, "mqtt.pem": cert, "mqtt.key": key },
    { phone: "http://127.0.0.1:81/x" },
  );
  assert.equal(bridges.phone.ca_file, "/etc/saguin/tls/ca.pem");
  assert.equal(bridges.phone.key_file, "/etc/saguin/tls/mqtt.key");
  assert.deepEqual(["ca.pem", "mqtt.key"].map((name) => text(`tls/${name}`)), [servers.cert, key]);
  assert.equal(bridges.phone_2.peer, "http://127.0.0.1:81/x");
  assert.match(concerns, /wait for the bridge phone/);
});

Deno.test("the trial names a socket that moves, and data that the stop loses", () => {
  const { broker, concerns } = site(`${SAVES}listener 0 /run/mosquitto/mqtt.sock\n`);
  assert.equal(broker.mqtt.listen.unix[0].path, "/run/saguin/mqtt.sock");
  assert.match(concerns, /mqtt.sock becomes \/run\/saguin\/mqtt.sock/);
  const unsaved = (conf: string, files = {}) => site(conf, files, {}, "unsaved").concerns;
  assert.match(
    unsaved(""),
    /without persistence.*'persistence true' 'persistence_location.*reload/s,
  );
  assert.match(unsaved("persistence_location /tmp\n"), /' 'persistence true' \| sudo tee/);
  const files = { "mosquitto.db": "" };
  assert.match(unsaved("persistence true\n", files), /did not save.*mosquitto.db is stale/);
  assert.match(site(SAVES, {}, {}, "lost").concerns, /did not save at its stop, and lost/);
});

Deno.test("the trial names the ACL rules that no longer do what they did", () => {
  const hash = /:.*/.exec(USERS.replace(/^#.*/gm, ""))![0];
  const files = {
    users: `plain${hash}\nhome/assistant${hash}\n`,
    acl: `pattern dev/%u/#\npattern deny key/%u\npattern read cmd/%c
pattern write $SYS/broker/connection/%c/state\nuser plain\ntopic #\ntopic read $SYS/#\n`,
  };
  const { concerns, differences } = site(
    "listener 1883\npassword_file users\nacl_file acl\n",
    files,
  );
  const named = concerns.split("\n").filter((line) => /acl:\d+: The rule/.test(line));
  assert.equal(named.length, 4, concerns);
  assert.match(concerns, /acl:1: .* grants nothing to "home\/assistant", because a user name/);
  assert.match(concerns, /acl:2: .* denies more than it did to "home\/assistant",/);
  assert.match(concerns, /acl:3: .* grants nothing to "a\/b", because a client id/);
  assert.match(concerns, /acl:4: .* saguin drops such messages/);
  assert.match(differences, /rule with %c/);
  const open = site("listener 1883\nallow_anonymous true\nacl_file acl\n", files);
  assert.match(open.concerns, /acl:1: .* listener that checks no password/);
});

Deno.test("the report says how to add a device, unless the broker is anonymous", () => {
  const { notes } = site("listener 1883\npassword_file users\nacl_file acl\n", { acl: "" });
  assert.match(notes, /--passwd add \/etc\/saguin\/users.passwd NAME.*only those added there/);
  assert.match(notes, /Rights are now in \/etc\/saguin\/acl.yaml.*reload saguin/s);
  assert.doesNotMatch(site("listener 1883\nallow_anonymous true\n").notes, /users.passwd|Rights/);
});

Deno.test("the trial says a thing once, with its effect, and nothing that needs no action", () => {
  const { concerns, differences } = site(
    `pid_file /run/m.pid\nlog_dest file /var/log/m.log\nper_listener_settings true
listener 1883\npassword_file users\nacl_file acl\nlistener 1884\npassword_file users
listener 1885\npassword_file users\nconnection up\naddress centre.example\ntopic a/# out 1\n`,
    { acl: "" },
  );
  assert.equal(differences.match(/begins with \$/g)?.length, 1);
  assert.doesNotMatch(concerns, /begins with \$/);
  assert.doesNotMatch(concerns + differences, /pid_file|log_dest/);
  assert.match(concerns, /bridge up .* arrive late.*keep: none .*\/etc\/saguin\/saguin.yaml/);
  assert.match(concerns, /bridge up no longer tells.*status_topic in \/etc\/saguin\/saguin.yaml/);
});
