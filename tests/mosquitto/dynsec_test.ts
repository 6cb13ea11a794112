/** The translation of dynamic-security.json, without a running broker. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { acl, cheapHash, PLANT } from "../auth/support.ts";
import { rounds } from "../support/campaign.ts";
import { Certified } from "../support/certificates.ts";
import { seeded } from "../support/random.ts";
import { dynsecFiles, DynsecModel, FILTERS, NAMES, SECRET, TOPICS } from "./dynsec_model.ts";
import { translated } from "./translated.ts";

const PLUGIN = "plugin /usr/lib/mosquitto_dynamic_security.so\nplugin_opt_config_file dynsec.json";
const USUAL = { publishClientReceive: true, unsubscribe: true };

function moved(file: object | string, conf = `listener 1883\n${PLUGIN}`, others = {}) {
  const text = typeof file === "string"
    ? file
    : JSON.stringify({ defaultACLAccess: USUAL, ...file }, undefined, 1);
  return translated({ "mosquitto.conf": conf, "dynsec.json": text, ...others });
}

/** Makes a role from rules such as `publishClientSend allow a/#`, the highest priority first. */
function role(rolename: string, ...rules: string[]) {
  const acls = rules.map((rule, i) => {
    const [acltype, verdict, topic] = rule.split(" ");
    return { acltype, topic, allow: verdict === "allow", priority: -i };
  });
  return { rolename, acls };
}

function client(username: string, ...roles: string[]) {
  return { username, ...SECRET, roles: roles.map((rolename, i) => ({ rolename, priority: -i })) };
}

for (const newer of [false, true]) {
  const version = newer ? "2.1" : "2.0";
  Deno.test(`dynamic security ${version}: the move never grants more, and less only with a note`, async () => {
    let [granted, exact] = [0, 0];
    const property = fc.property(dynsecFiles(newer), (file) => {
      const result = moved(file, `sys_interval 0\nallow_anonymous true\nlistener 1883\n${PLUGIN}`);
      const users = Object.fromEntries(
        result.users.values().map(({ name, roles }) => [name, roles]),
      );
      const rules = acl(JSON.stringify({ ...result.acl, users }), { ...PLANT, channels: [] });
      const losses = result.said.split("\n").filter((note) =>
        /loses its part|also stops|is left out|denies all|is lost|does not count/.test(note)
      );
      for (
        const [user, clientId] of ["", ...NAMES].flatMap((u) => [[u, "id"], [u, "b"], [u, "$x"]])
      ) {
        const [model, ours] = [new DynsecModel(file, user, clientId), rules.rules(user, clientId)];
        const named = user === "" ? "anonymous" : `"${user}"`;
        const told = losses.some((note) =>
          /\(clients: (.*)/.exec(note)?.[1].match(/more|$/)?.[0] ||
          (/\(clients: (.*)/.exec(note)?.[1].includes(named) ?? true)
        );
        // Topics below `$` are granted wholesale only if the file names their first level.
        const isKnown = (topic: string) => topic[0] !== "$" || JSON.stringify(file).includes("$x/");
        for (const topic of TOPICS.filter(isKnown)) {
          const theirs = [
            model.may("publishClientSend", topic),
            FILTERS.some((filter) => model.gets(filter, topic)),
          ];
          const own = [ours.mayPublish(topic, undefined, false), ours.mayRead(topic, undefined)];
          const about = `${named} as ${clientId} on ${topic}: ${own} for ${theirs}\n` +
            `${result.text("acl.yaml")}${users[user]}\n${result.said}`;
          assert.ok(own.every((may, i) => !may || theirs[i]), `more: ${about}`);
          granted += own.filter(Boolean).length;
          // A client that calls itself like a reserved topic may lose more, as the manual says.
          if (told || user === "$x" || clientId === "$x") continue;
          assert.deepEqual(own, theirs, `less: ${about}`);
          for (const filter of FILTERS.filter((each) => model.gets(each, topic))) {
            assert.ok(ours.maySubscribe(filter), `refuses ${filter}: ${about}`);
          }
          exact++;
        }
      }
    });
    const seed = seeded(`dynsec ${version}`).below(2 ** 31);
    await fc.assert(property, { seed, numRuns: rounds(20, 40) });
    assert.ok(granted > 2_000 && exact > 500, `${granted} granted, ${exact} compared exactly`);
  });
}

Deno.test("a client keeps the names of its roles and groups unless their order matters", () => {
  const { users, acl, said } = moved({
    changeIndex: 3,
    roles: [
      role("own", "publishClientSend allow d/%u/#", "subscribePattern allow d/%c/#"),
      role("all", "publishClientSend allow #"),
      role("last", "publishClientSend allow log", "publishClientSend deny #"),
      role("first", "publishClientSend allow log", "publishClientSend deny d/#"),
      role("safe", "publishClientSend deny d/+/key"),
    ],
    groups: [{ groupname: "hall", roles: [{ rolename: "all" }], clients: [{ username: "ann" }] }],
    clients: [
      client("ann", "safe"),
      client("bob", "own", "last"),
      client("cy"),
      client("di", "first", "own"),
    ],
  });
  assert.deepEqual(
    [...users.values().map(({ roles }) => roles)],
    [["safe", "group-hall"], ["own", "last"], ["default-access"], ["first", "own-in-part"]],
  );
  assert.deepEqual(acl.roles["own-in-part"], [
    { topic: "d/%c/#", allow: ["read"] },
  ]);
  assert.equal(said.split("\n").length, 1, said);
});

Deno.test("%u is plain text in a file of mosquitto 2.0, and the note says so", () => {
  const { acl, said } = moved({ roles: [role("own", "publishClientSend allow d/%u")] });
  assert.deepEqual(acl.roles.own, []);
  assert.match(said, /json:7: role "own", publishClientSend allow "d\/%u", is left out: .* 2\.0/);
});

Deno.test("odd clients are named, shown without their hash, and let nobody in", () => {
  const { users, said } = moved({
    clients: [
      { username: "new", encoded_password: cheapHash("x"), clientid: "one" },
      { UserName: "loud", ...SECRET, Disabled: "true" },
      { username: "none" },
      { username: "cut", ...SECRET, password: SECRET.password.slice(4) },
      client("twice"),
      client("twice"),
      client("new\nline"),
      { ...client("empty"), clientid: "" },
      { ...SECRET },
      null,
      client("lost", "gone"),
    ],
  });
  const shown = users.values().map(({ name, hash, disabled }) => `${name} ${!!hash} ${disabled}`);
  assert.deepEqual(
    [...shown],
    [
      "new true false",
      "loud true true",
      "none false false",
      "cut false false",
      "twice false true",
      "empty false true",
      "lost true false",
    ],
  );
  assert.equal(users.get("new")!.clientId, "one");
  for (
    const part of ['"cut" cannot', '"twice" is disabled', 'line" is left', '"empty" is', '"gone"']
  ) {
    assert.ok(said.includes(part), `${part} in ${said}`);
  }
  assert.ok(!said.includes(SECRET.password.slice(4, 20)));
});

Deno.test("a damaged or ambiguous dynamic-security.json opens nothing, and the note says why", () => {
  const good = JSON.stringify({ clients: [client("ann")] }, undefined, 1);
  for (
    const [text, why] of [
      [good.slice(0, -30), /is cut or is not JSON/],
      [good.replace('"password"', "password"), /see its line 7/],
      ["", /is cut or is not JSON/],
      ["[]", /has no clients/],
      ['{"clients": {}}', /its clients are not a list/],
      [good.replace('"salt"', '"disabled": true, "Disabled": false, "salt"'), /line 6 repeats/],
      [JSON.stringify({ roles: [role("a"), role("a")] }), /defines "a" twice/],
    ] as const
  ) {
    const { users, said, broker, acl } = moved(text);
    assert.match(said, why);
    assert.match(said, /conf:1: listener has no password file and admits nobody/);
    assert.deepEqual([users.size, broker.auth, acl.users], [0, undefined, { "*": [] }]);
    assert.ok(!said.includes(SECRET.password.slice(0, 8)));
  }
});

Deno.test("with per_listener_settings, only the plugin's listener asks the run-time users", () => {
  const { broker, acl } = moved(
    { roles: [role("all", "publishClientSend allow #")], clients: [client("ann", "all")] },
    `per_listener_settings true\nlistener 1\n${PLUGIN}\nlistener 2\npassword_file passwd`,
    { passwd: `ann:${cheapHash("x")}\n` },
  );
  const [first, second] = broker.mqtt.listen.tcp;
  assert.deepEqual(first, { name: "tcp-1", address: ":1", allow_anonymous: false });
  assert.deepEqual([second.login_sources, second.password_file], [[], "/new/users.passwd"]);
  assert.deepEqual(acl.listeners["tcp-1"].users, { "*": [] });
  assert.deepEqual(acl.listeners["tcp-2"].users, { "*": ["everything"] });
});

Deno.test("dynamic security grants nothing behind a file plugin that is asked first", () => {
  const { users, said } = moved(
    { clients: [client("ann")] },
    `listener 1\nplugin mosquitto_acl_file.so\nplugin_opt_acl_file acl\n${PLUGIN}`,
    { acl: "topic read a" },
  );
  assert.equal(users.size, 0);
  assert.match(said, /conf:4: plugin is a listener's second plugin/);
});

Deno.test("a client that a certificate names keeps its roles, unless it is disabled", () => {
  const root = Certified.authority("root");
  const server = root.issue({ commonName: "localhost", dns: ["localhost"] });
  const { acl } = moved(
    {
      roles: [role("all", "publishClientSend allow #", "subscribePattern allow #")],
      clients: [client("ann", "all"), { ...client("off", "all"), disabled: true }],
    },
    `${PLUGIN}\nlistener 8883\ncafile ca\ncertfile cert\nkeyfile key\nrequire_certificate true
use_identity_as_username true`,
    { ca: root.cert, cert: server.cert, key: server.key },
  );
  assert.deepEqual(acl.users, { "*": [], ann: ["all"], off: [] });
});
