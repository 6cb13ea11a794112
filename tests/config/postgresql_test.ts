import assert from "node:assert/strict";
import { writeOut } from "../../src/config/output.ts";
import { type PostgresqlUrl, readUrl, serverText } from "../../src/config/values/postgresql_url.ts";
import { type BrokerOptions, configurationText, runToEnd } from "../support/broker_process.ts";
import { load } from "./support.ts";

const URL = "postgresql://u@db.example/plant";

/** The findings, or the whole configuration as it is printed. */
function printed(config: BrokerOptions): string {
  const loading = load(
    configurationText({ directory: "/d", port: 1883, database: "/d/f" }, config),
  );
  return "findings" in loading ? loading.findings : loading.harmless ?? writeOut(loading.settings);
}

/** Returns a configuration with one ingest table of `count` columns. */
function table(count: number, type: string, unique = false): BrokerOptions {
  const names = Array.from({ length: count }, (_, i) => `c${i}`);
  const columns = Object.fromEntries(names.map((name) => [name, type]));
  const route = { filter: "a", table: "t", columns, ...unique && { unique: names } };
  return { url: URL, ingest: `routes: [${JSON.stringify(route)}]` };
}

Deno.test("a URL names several hosts, addresses and socket folders", () => {
  assert.deepEqual(readUrl("postgres://a%40b:p%2Fw@one,[::1]:6432,%2Frun%2Fpg/d?sslmode=require"), {
    servers: [
      { host: "one", port: 5432 },
      { host: "::1", port: 6432 },
      { host: "/run/pg", port: 5432 },
    ],
    user: "a@b",
    password: "p/w",
    database: "d",
    parameters: new Map([["sslmode", "require"]]),
  });
});

Deno.test("the parameters of a URL replace its parts, as in libpq", () => {
  const meanings = [
    ["?host=a,b&port=1,2&dbname=d&user=me@site", "me@site  a:1,b:2 d"],
    ["u:p?w#@h/first?dbname=second&sslmode=", "u p?w# h:5432 second"],
    ["u@/d", "u  /var/run/postgresql:5432 d"],
    ["u@h:/?host=::1&port=7&connect_timeout=0", "u  [::1]:7 u"],
    ["u@name:9/d?hostaddr=127.0.0.1&keepalives=0&gssencmode=disable", "u  127.0.0.1:9 d"],
  ];
  for (const [text, meaning] of meanings) {
    const { user, password = "", servers, database } = readUrl(
      `postgresql://${text}`,
    ) as PostgresqlUrl;
    assert.equal(`${user} ${password} ${servers.map(serverText)} ${database}`, meaning);
  }
});

Deno.test("a password is not printed, whether its URL is right or wrong", () => {
  const urls = [
    "postgresql://u:hush@h/d",
    "postgresql://u:a@hush/hush?hush@h/d",
    "postgresql://u:hush%@h/d",
    "mysql://u:hush@h",
    "u:hush@h",
    "postgresql://u@h:1/d?password=hush",
    "postgresql://u@h:1/d?password=a@hush&hush",
    "postgresql://u@h/d?password=a&hush=hush",
    "postgresql://u:a?hush@h/d?user=a@b",
    "host=h password=hush",
  ];
  for (const url of urls) {
    assert.match(printed({ url }), /\*\*\*/);
    assert.doesNotMatch(printed({ url }), /hush/);
  }
});

Deno.test("what PostgreSQL cannot honour is refused by name", () => {
  const refusals: [BrokerOptions, RegExp][] = [
    [{ url: `${URL}?sslmode=requir` }, /has a sslmode that cannot be used/],
    [{ url: `${URL}?target_session_attrs=standby` }, /since a broker writes/],
    [{ url: `${URL}?options=x` }, /a parameter that is not supported/],
    [{ url: `${URL}?sslcrl=/crl.pem` }, /not supported: sslcrl; /],
    [{ url: `${URL}?sslmod=require` }, /not supported: "sslmod"/],
    [{ url: `${URL}?gssencmode=require` }, /has a gssencmode that cannot be used/],
    [{ url: `${URL}?port=1,2` }, /has a port that cannot be used/],
    [{ url: `${URL}?hostaddr=127.0.0.1&sslmode=verify-full` }, /has a hostaddr that cannot/],
    [{ url: URL, providerKeys: "schema: a;b" }, /is no name of a schema/],
    [{ url: `${URL}?password=a`, providerKeys: "password_file: /p" }, /write one of them/],
    [{ url: URL, limits: "max_topic_length: 4000" }, /write at most 2048/],
    [
      { url: URL, ingest: "routes: [{filter: a, table: t, columns: {xmin: REAL}}]" },
      /"xmin" is a name of PostgreSQL's own/,
    ],
    [table(1_596, "REAL"), /"t" needs more than the 1600 columns/],
    [table(33, "REAL", true), /"t" needs an index of more than the 32 columns/],
    [{ acknowledge: "replicated" }, /needs a provider of type postgresql/],
  ];
  for (const [config, says] of refusals) assert.match(printed(config), says);
  assert.match(printed({ url: URL }), /acknowledge: synced/);
});

Deno.test("--check-config accepts a table whose full row is too large, with a warning", async () => {
  const directory = Deno.makeTempDirSync();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }) };
  const [file, place] = [`${directory}/saguin.yaml`, { directory, port: 1883, database: "" }];
  Deno.writeTextFileSync(file, configurationText(place, table(400, "TEXT")));
  const { code, stderr } = await runToEnd(["--check-config", file]);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /warning: ingest table "t" has rows of up to 9778 bytes/);
});
