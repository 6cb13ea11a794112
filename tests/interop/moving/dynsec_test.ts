/** Installations with mosquitto's dynamic security plugin, compared between mosquitto and saguin. */
import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import * as fc from "fast-check";
import { cheapHash } from "../../auth/cheap_hash.ts";
import * as model from "../../mosquitto/dynsec_model.ts";
import { Installed } from "../../mosquitto/installed.ts";
import { runToEnd } from "../../support/broker_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { seeded } from "../../support/random.ts";
import { WireClient } from "../../support/wire.ts";
import { mosquitto } from "./mosquitto.ts";
import { type Credentials, rightsOf } from "./rights.ts";

/** Debian keeps the plugin in the directory of the machine's architecture. */
const PLUGIN = Deno.env.get("SAGUIN_MOSQUITTO_DYNSEC") ??
  readdirSync("/usr/lib").map((name) => `/usr/lib/${name}/mosquitto_dynamic_security.so`)
    .find(existsSync);

const MAC = "48:e1:e9:00:12:ab";
const TOPICS = ["hall/temp", "hall/key", "dev/1", "dev/2", "public/news", "other"];
const FILTERS = ["#", "hall/#", "dev/+", "public/#", ...TOPICS, "$share/g/hall/temp"];

const as = (userName: string, clientId = "probe") => (
  { userName, password: `${userName}-pw`, clientId }
);

function install(more = ""): Installed {
  const installed = new Installed("house");
  installed.write(
    "mosquitto.conf",
    `listener ${installed.port(1883)} 127.0.0.1
allow_anonymous true
plugin ${PLUGIN}
plugin_opt_config_file ${installed.directory}/dynsec.json
${more}`,
  );
  return installed;
}

async function control(...args: string[]): Promise<void> {
  const { code, stdout, stderr } = await new Deno.Command("mosquitto_ctrl", { args }).output();
  const said = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  assert.ok(code === 0 && !/error/i.test(said), `${args.join(" ")}: ${said}`);
}

/** Runs one command of `mosquitto_ctrl dynsec` for each line. */
async function administer(installed: Installed, commands: string): Promise<void> {
  const login = [
    "-h",
    "127.0.0.1",
    "-p",
    `${installed.port(1883)}`,
    "-u",
    "admin",
    "-P",
    "admin-pw",
  ];
  for (const line of commands.trim().split("\n")) {
    await control(...login, "dynsec", ...line.trim().split(" "));
  }
}

/** Returns what each login may do, as lines that begin with the login's name. */
async function matrix(installed: Installed, logins: Record<string, Credentials>) {
  const all = new Set<string>();
  using sender = await WireClient.connected(installed.port(1883), as("hub", "sender"));
  for (const [name, login] of Object.entries(logins)) {
    for (const right of await rightsOf(installed.port(1883), login, sender, TOPICS, FILTERS)) {
      all.add(`${name}: ${right}`);
    }
  }
  return all;
}

const USUAL = `
  createRole all
  addRoleACL all publishClientSend # allow
  addRoleACL all subscribePattern # allow
  createClient hub -p hub-pw
  addClientRole hub all
  createRole hall
  addRoleACL hall publishClientSend hall/# allow 5
  addRoleACL hall publishClientSend hall/key deny 9
  addRoleACL hall publishClientSend # deny 1
  addRoleACL hall subscribePattern hall/# allow 5
  addRoleACL hall subscribePattern # deny 1
  createClient ${MAC} -p ${MAC}-pw
  addClientRole ${MAC} hall
  createRole news
  addRoleACL news subscribeLiteral public/news allow
  createGroup guests
  addGroupRole guests news
  setAnonymousGroup guests
  createRole quiet
  addRoleACL quiet publishClientSend dev/# deny
  createGroup staff
  addGroupRole staff all 1
  addGroupRole staff quiet 2
  createClient ann -p ann-pw
  addGroupClient staff ann 1
  createClient pinned -p pinned-pw
  setClientId pinned only
  addGroupClient guests pinned
  createClient off -p off-pw
  addClientRole off all
  disableClient off
  createClient bare -p bare-pw
`;

const LOGINS = {
  admin: as("admin"),
  hub: as("hub"),
  mac: as(MAC),
  ann: as("ann"),
  pinned: as("pinned", "only"),
  bare: as("bare"),
  anonymous: { clientId: "probe" },
  "other id": as("pinned"),
  disabled: as("off"),
  unknown: as("eve"),
  "wrong password": { ...as("hub"), password: "ann-pw" },
  "no password": { userName: "hub", clientId: "probe" },
};

const ORDERED = `
  createRole mixed
  addRoleACL mixed publishClientSend dev/1 allow 9
  addRoleACL mixed publishClientSend dev/# deny 5
  addRoleACL mixed publishClientSend # allow 1
  addRoleACL mixed subscribePattern hall/key deny 9
  addRoleACL mixed subscribePattern hall/# allow 5
  addRoleACL mixed subscribePattern dev/# allow 5
  addRoleACL mixed publishClientReceive dev/2 deny
  createClient bob -p bob-pw
  addClientRole bob mixed
`;

Deno.test("an installation made with mosquitto_ctrl dynsec moves over", async (t) => {
  using installed = install("persistence true\npersistence_file mosquitto.db");
  const port = installed.port(1883);
  const away = { ...as(MAC, "away"), cleanStart: false, properties: { sessionExpiry: 3_600 } };
  await control("dynsec", "init", `${installed.directory}/dynsec.json`, "admin", "admin-pw");

  await t.step(
    "usual rules give the same logins, publishes, subscriptions and deliveries",
    async () => {
      let theirs;
      {
        await using _mosquitto = await mosquitto(installed);
        await administer(installed, USUAL);
        theirs = await matrix(installed, LOGINS);
        using sleeper = await WireClient.connected(port, away);
        await sleeper.subscribe({ packetId: 1, subscriptions: [{ filter: "hall/+/set", qos: 1 }] });
        await sleeper.expectSuback(1, [1]);
        await sleeper.disconnect();
        using hub = await WireClient.connected(port, as("hub"));
        await hub.publish({ topic: "hall/before/set", payload: "on", qos: 1, packetId: 1 });
        await hub.expectPuback(1);
      }
      const said = await installed.move();
      assert.match(said, /with run-time users: 7\n/);
      assert.doesNotMatch(said, /dynsec\.json:\d/);
      assert.match((await runToEnd(installed.command)).stderr, /is there already/);
      await using _saguin = await installed.start();
      assert.deepEqual(await matrix(installed, LOGINS), theirs);
      const admitted = [...theirs].flatMap((right) => /^(.*): connect/.exec(right)?.[1] ?? []);
      assert.deepEqual(admitted, Object.keys(LOGINS).slice(0, 7));
      assert.ok(theirs.has("mac: get hall/key by hall/#") && !theirs.has("mac: write hall/key"));

      using hub = await WireClient.connected(port, as("hub"));
      await hub.publish({ topic: "hall/after/set", payload: "on", qos: 1, packetId: 1 });
      await hub.expectPuback(1);
      using sleeper = await WireClient.open(port);
      await sleeper.connect(away);
      assert.equal((await sleeper.expectConnack()).sessionPresent, true);
      await sleeper.expectPublish("hall/before/set");
      await sleeper.expectPublish("hall/after/set");
    },
  );

  await t.step("rules that need their order give less, exactly where the report says", async () => {
    Deno.removeSync(`${installed.directory}/new`, { recursive: true });
    const logins = { ...LOGINS, bob: as("bob") };
    let theirs;
    {
      await using _mosquitto = await mosquitto(installed);
      await administer(installed, ORDERED);
      theirs = await matrix(installed, logins);
    }
    const said = await installed.move();
    const notes = said.match(/(?<=dynsec\.json:\d+: ).*/g)!;
    assert.equal(notes.length, 2, said);
    assert.match(
      notes[0],
      /^role "mixed", publishClientSend allow "dev\/1", loses .*"dev\/#".*"bob"/,
    );
    assert.match(notes[1], /^role "mixed", subscribePattern deny "hall\/key", also stops .*"bob"/);
    assert.match(said, /listener accepts every filter/);
    await using _saguin = await installed.start();
    const ours = await matrix(installed, logins);
    assert.deepEqual(
      [...theirs.difference(ours)],
      ["bob: write dev/1", "bob: get hall/key by hall/#"],
    );
    assert.deepEqual([...reached(ours).difference(reached(theirs))], []);
  });
});

/** Returns the rights without the filters by which the topics are reached. */
function reached(rights: ReadonlySet<string>): Set<string> {
  const others = [...rights].filter((right) => !right.includes(": subscribe "));
  return new Set(others.map((right) => right.replace(/ by .*/, "")));
}

Deno.test("dynamic security beside a password file and an ACL file, without stored state", async () => {
  using installed = install("password_file passwd\nacl_file acl");
  const acls = [
    { acltype: "publishClientSend", topic: "hall/key", allow: false },
    { acltype: "publishClientSend", topic: "dev/2", allow: true },
    { acltype: "publishClientReceive", topic: "dev/#", allow: true },
  ];
  const roles = [{ rolename: "some" }];
  installed.write(
    "dynsec.json",
    JSON.stringify({
      defaultACLAccess: { unsubscribe: true },
      roles: [{ rolename: "some", acls }],
      clients: [
        { username: "both", ...model.SECRET, roles },
        { username: "lent", roles },
        { username: "none", roles },
        { username: "off", disabled: true },
      ],
    }),
  );
  const names = ["hub", "both", "lent", "off"];
  installed.write("passwd", names.map((name) => `${name}:${cheapHash(`${name}-pw`)}\n`).join(""));
  installed.write(
    "acl",
    "topic read public/#\nuser hub\ntopic #\nuser both\ntopic hall/#\npattern write other\n",
  );
  const logins = {
    ...Object.fromEntries([...names, "none"].map((name) => [name, as(name)])),
    "both by the plugin": { ...as("both"), password: "secret" },
    anonymous: { clientId: "probe" },
  };
  await installed.move();
  const tables = [];
  for (const start of [() => mosquitto(installed), () => installed.start()]) {
    await using _broker = await start();
    tables.push(await matrix(installed, logins));
  }
  assert.deepEqual(tables[1], tables[0]);
  assert.ok(tables[0].has("both by the plugin: write hall/temp") && tables[0].has("lent: connect"));
});

Deno.test("the model of dynamic security answers as mosquitto does", async () => {
  const seed = seeded("dynsec model").below(2 ** 31);
  const { TOPICS, FILTERS } = model;
  const options = { seed, numRuns: 4 * CAMPAIGN, unbiased: true };
  for (const file of await fc.sample(model.dynsecFiles(false), options)) {
    using installed = install();
    const acls = ["#", "$x/#"].map((topic) => ({
      acltype: "publishClientSend",
      topic,
      allow: true,
    }));
    const hub = { username: "hub", ...model.SECRET, roles: [{ rolename: "hub" }] };
    const all = {
      roles: [...file.roles, { rolename: "hub", acls }],
      clients: [...file.clients, hub],
    };
    installed.write("dynsec.json", JSON.stringify({ ...file, ...all }));
    await using _mosquitto = await mosquitto(installed);
    const login = (userName: string) =>
      userName === "" ? { clientId: "id" } : { userName, password: "secret", clientId: "id" };
    using sender = await WireClient.connected(installed.port(1883), {
      ...login("hub"),
      clientId: "hub",
    });
    for (const user of ["", ...model.NAMES]) {
      const plugin = new model.DynsecModel(file, user, "id");
      const expected = [
        "connect",
        ...TOPICS.filter((topic) => plugin.may("publishClientSend", topic)).map((t) =>
          `write ${t}`
        ),
        ...FILTERS.filter((filter) => plugin.maySubscribe(filter)).flatMap((filter) => [
          `subscribe ${filter}`,
          ...TOPICS.filter((t) => plugin.gets(filter, t)).map((t) => `get ${t} by ${filter}`),
        ]),
      ];
      const found = await rightsOf(installed.port(1883), login(user), sender, TOPICS, FILTERS);
      assert.deepEqual(new Set(found), new Set(expected));
    }
  }
});
