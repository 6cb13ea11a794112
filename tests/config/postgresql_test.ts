import assert from "node:assert/strict";
import { writeOut } from "../../src/config/output.ts";
import { readUrl } from "../../src/config/postgresql_url.ts";
import { type BrokerOptions, configurationText } from "../support/broker_process.ts";
import { load } from "./support.ts";

const URL = "postgresql://u@db.example/plant";

/** The findings, or the whole configuration as it is printed. */
function printed(config: BrokerOptions): string {
  const loading = load(
    configurationText({ directory: "/d", port: 1883, database: "/d/f" }, config),
  );
  return "findings" in loading ? loading.findings : writeOut(loading.settings);
}

Deno.test("Q11 a URL names several hosts, addresses and socket folders", () => {
  assert.deepEqual(readUrl("postgres://a%40b:p%2Fw@one,[::1]:6432,%2Frun%2Fpg/d?sslmode=require"), {
    servers: [{ host: "one", port: 5432 }, { host: "::1", port: 6432 }, {
      host: "/run/pg",
      port: 5432,
    }],
    user: "a@b",
    password: "p/w",
    database: "d",
    parameters: new Map([["sslmode", "require"]]),
  });
});

Deno.test("Q11 a password is not printed, whether its URL is right or wrong", () => {
  const urls = [
    "postgresql://u:hush@h/d",
    "postgresql://u:a@hush/hush?hush@h/d",
    "postgresql://u:hush%@h/d",
    "mysql://u:hush@h",
    "u:hush@h",
    "postgresql://u@h:1/d?password=hush",
    "postgresql://u@h:1/d?password=a@hush&hush",
    "host=h password=hush",
  ];
  for (const url of urls) {
    assert.match(printed({ url }), /\*\*\*/);
    assert.doesNotMatch(printed({ url }), /hush/);
  }
});

Deno.test("Q11 what PostgreSQL cannot honour is refused by name", () => {
  const refusals: [BrokerOptions, RegExp][] = [
    [{ url: `${URL}?sslmode=requir` }, /has a sslmode that cannot be used/],
    [{ url: `${URL}?target_session_attrs=standby` }, /since a broker writes/],
    [{ url: `${URL}?options=x` }, /a parameter that is not supported/],
    [{ url: URL, providerKeys: "schema: a;b" }, /is no name of a schema/],
    [{ url: `${URL}?password=a`, providerKeys: "password_file: /p" }, /write one of them/],
    [{ url: URL, limits: "max_topic_length: 4000" }, /write at most 2048/],
    [
      { url: URL, ingest: "routes: [{filter: a, table: t, columns: {xmin: REAL}}]" },
      /"xmin" is a name of PostgreSQL's own/,
    ],
    [{ acknowledge: "replicated" }, /needs a provider of type postgresql/],
  ];
  for (const [config, says] of refusals) assert.match(printed(config), says);
  assert.match(printed({ url: URL }), /acknowledge: synced/);
});
