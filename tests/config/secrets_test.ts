import assert from "node:assert/strict";
import { loadConfiguration } from "../../src/config/load.ts";
import { SCHEMA } from "../../src/config/table/schema.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";
import { command } from "../cli/checked.ts";
import { freePort } from "../support/ports.ts";
import { documentWith } from "./samples.ts";
import { broker, FILE, findings, load } from "./support.ts";

const backEnd = (keys: string) =>
  broker(`auth: {http: {dialect: emqx, url: "http://logins.example/", ${keys}}}`);
const webhook = (keys: string) =>
  `${broker("")}\nbridges: {app: {peer: "http://app.example/", ${keys}}}\n`;

Deno.test("a secret that is written in the wrong form is not quoted in the error", () => {
  const cases: [string, RegExp][] = [
    [broker("auth: {jwt: hush}"), /is a single value/],
    [broker("auth: {jwt: {secret: *hush}}"), /begins with \*.* in quotes/],
    [broker("auth: {jwt: {secret: &hush }}"), /begins with &.* in quotes/],
    [broker("auth: {jwt: {secret: !hush }}"), /begins with !.* in quotes/],
    [backEnd('headers: "Authorization: hush"'), /is a single value/],
    [backEnd("headers: {Authorization:Bearer hush}"), /headers.Authorization is not a text/],
    [backEnd("headers: {X-Key: *hush}"), /in quotes/],
    [backEnd('body: "key=hush"'), /is a single value/],
    [webhook('headers: "Authorization: hush"'), /is a single value/],
    [webhook("signing_secret: *hush"), /in quotes/],
  ];
  for (const [text, says] of cases) {
    const said = findings(load(text)).join("\n");
    assert.match(said, says);
    assert.doesNotMatch(said, /hush/);
  }
});

/** Returns the lines that quote the secret, of the errors for each of `values` at each of `keys`. */
function leaks(keys, values: readonly string[]): string[] {
  const overrides = { variables: { SAGUIN_API_KEY: "hush #{", SAGUIN_PASSWORD: "hush" } };
  return keys.flatMap((key) =>
    values.flatMap((value) => {
      // The unknown key makes every file invalid, so the report also has the unreadable files.
      const text = `${documentWith(key, value)}\nunknown: 1\n`;
      const readFile = (path) => {
        if (path !== FILE) throw new Deno.errors.NotFound("No such file");
        return new TextEncoder().encode(text);
      };
      const loading = loadConfiguration(
        FILE,
        { ...DEFAULT_LOAD_OPTIONS, readFile, overrides },
        true,
      );
      return loading.findings.split("\n").filter((line) => /hush/i.test(line));
    })
  );
}

const URLS = [
  "postgresql://u:hush@db.example/d?x=1",
  "mysql://u:hush/hush?hush@db.example/d",
  "postgresql://u:hush",
  "host=db.example password=hush@hush",
  "htps://app.example/hush?key=hush",
  "https//app.example/hush",
  "https://hush@app.example/ hush",
  "https://app.example/hush@hush#",
  "wss://app.example/mqtt?sig=hush",
  "u:hush@app.example:1883",
].map((url) => `"${url}"`);

Deno.test("no key's error quotes a URL's secret, a labelled secret or a secret variable", () => {
  const values = [
    '"https://u:hush@app.example/hush"',
    "a password:hush",
    '"${env:SAGUIN_API_KEY}"',
    '["${env:SAGUIN_PASSWORD}"]',
  ];
  assert.deepEqual(leaks(SCHEMA, values), []);
});

Deno.test("no wrong form of a secret is quoted at a key that may hold one", () => {
  const addresses = SCHEMA.filter(({ path }) => /(url|peer|proxy)$/.test(path));
  const others = SCHEMA.filter(({ path }) =>
    /^(bridges|broker\.(auth|storage)).*(secret|headers|body|(password|secret|key)_file|jwt|http)$/
      .test(path)
  );
  const marks = ["*", "&", "!", "!a!", "!!", "|", ">", "@", "%", "]", "} ", '"a" ', "'", "a: "];
  const forms = [
    ...URLS,
    ...marks.map((mark) => `${mark}hush`),
    ...["[hush]", "{hush}", "{a: b,hush}", "{a:hush, a:hush}", '"\\Uhushhush"', "a.example/hush"],
  ];
  assert.deepEqual(leaks([...addresses, ...others], forms), []);
  assert.deepEqual(leaks(others, ["hush", "/hush+hush=", '"hush\\ud800"', "a\nhush=="]), []);
});

Deno.test("no error quotes a secret in a flag, a variable or a line of mosquitto.conf", async () => {
  using cleanup = new DisposableStack();
  const folder = Deno.makeTempDirSync();
  cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
  Deno.writeTextFileSync(`${folder}/m.conf`, "auth_opt_jwt_secret=hush\npassword:hush\n");
  const url = `postgresql://u:hush@127.0.0.1:${freePort()}/d`;
  const cases = [
    [[url], /is no flag/],
    [["--config", url], /does not start/],
    [["--check-storage", url.replace("ql:", "q:")], /cannot be checked/],
    [["--check-storage", "host=a password=hush"], /cannot be checked/],
    [["--check-storage", url, "--password-file", "hush"], /password file is not there/],
    [["--check-storage", "postgresql://u:1/?hush=1@db.example/d"], /not supported/],
    [["--from-mosquitto", `${folder}/m.conf`, "--output", `${folder}/new`], /jwt_secret=/],
    [["--check-config"], /a colon/, { SAGUIN_USER: "u:hush", SAGUIN_PASSWORD: "hush" }],
    [["--check-config"], /cannot be read/, { SAGUIN_USER: "u", SAGUIN_PASSWORD_FILE: "hush" }],
    [["--check-config"], /signing secrets/, { SAGUIN_BRIDGES__A__SIGNING_SECRET: "hush" }],
  ];
  for (const [args, says, variables] of cases) {
    const { stdout, stderr } = await command(args, variables);
    assert.match(stdout + stderr, says);
    assert.doesNotMatch(stdout + stderr, /hush/);
  }
});
