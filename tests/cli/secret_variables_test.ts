/** The value of a variable with PASS, SECRET or TOKEN in its name is shown for no key. */
import assert from "node:assert/strict";
import { main, realDependencies } from "../../src/cli/main.ts";
import { ScriptedPeer } from "../bridge/peers.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import {
  BrokerProcess,
  configurationText,
  executable,
  type Place,
  temporaryPlace,
} from "../support/broker_process.ts";
import { ask, basic } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const VARIABLES = {
  SAGUIN_SITE_TOKEN: "k7Qx",
  SAGUIN_SECRET_HOOK: "Vb3nZr8Lw2",
  SAGUIN_LATER_SECRET: "Jd5tHy6Ug1",
};
const ANY_VALUE = new RegExp(Object.values(VARIABLES).join("|"), "i");
const HOOK = "${env:SAGUIN_SECRET_HOOK}";

function configuration(place: Place, operations: number, peer: number): string {
  const { directory } = place;
  Deno.writeTextFileSync(`${directory}/operators`, `ops:${cheapHash("pw")}:everything\n`);
  const topics = [{ direction: "out", filter: `${HOOK}/#`, topic: `far/${HOOK}/$#` }];
  const up = { peer: `tcp://127.0.0.1:${peer}`, client_id: `c-${HOOK}`, topics };
  return configurationText(place, {
    broker: `operations: {actions: true, password_file: ${directory}/operators, ` +
      `listen: {tcp: {address: "127.0.0.1:${operations}"}}}`,
    channels: `log: {type: append, filter: "${HOOK}/#"}`,
    ingest: `routes: ["${HOOK}/#:readings"]`,
  }).replace("id: test", 'id: "gateway-${env:SAGUIN_SITE_TOKEN}"') +
    `bridges: ${JSON.stringify({ up })}\n`;
}

Deno.test("a secret variable is neither in the log nor in the settings, but the broker works with its value", async () => {
  using peer = new ScriptedPeer();
  peer.onPublish = () => 0x87;
  const port = freePort();
  const text = (place: Place) => configuration(place, port, peer.port);
  const assignments = Object.entries(VARIABLES).map((pair) => pair.join("="));
  const command = () => ["env", ...assignments, executable()];
  await using broker = await BrokerProcess.start(text, temporaryPlace(), command);
  using client = await WireClient.connected(broker.port);
  const secret = VARIABLES.SAGUIN_SECRET_HOOK;
  await client.publish({ topic: `${secret}/a`, payload: "1", qos: 1, packetId: 1 });
  await client.expectPuback(1);
  assert.equal((await peer.got("publish", 1))[0].topic, `far/${secret}/a`);

  const get = async (path: string) => {
    const { status, body } = await ask({ hostname: "127.0.0.1", port }, path, basic("ops", "pw"));
    assert.equal(status, 200, path);
    return body;
  };
  await until("the refusal", async () => /authori/.test(await get("/v1/operations/bridges")));
  assert.doesNotMatch(await get("/v1/operations/config"), ANY_VALUE);
  // Programs tell brokers apart by this, so it keeps the value.
  assert.equal(JSON.parse(await get("/v1/operations/overview/status")).id, "gateway-k7Qx");

  broker.configure((place) =>
    text(place).replace(`"filter":"${HOOK}`, '"filter":"${env:SAGUIN_LATER_SECRET}')
  );
  broker.signal("SIGHUP");
  await broker.line(/msg="reloaded/);
  assert.doesNotMatch(await get("/v1/operations/config"), ANY_VALUE);
  await broker.stop();
  assert.doesNotMatch(broker.lines.join("\n"), ANY_VALUE);
});

Deno.test("no command prints a secret variable, and --output loads again", async () => {
  const place = temporaryPlace();
  const file = `${place.directory}/saguin.yaml`;
  const run = async (...args: string[]) => {
    const real = realDependencies(
      () => Promise.reject(new Error(`no ${VARIABLES.SAGUIN_SECRET_HOOK}`)),
      0,
    );
    const written = { stdout: "", stderr: "" };
    const code = await main(args, {
      ...real,
      options: { ...real.options, overrides: { variables: VARIABLES } },
      stdout: (text) => written.stdout += text,
      stderr: (text) => written.stderr += text,
    });
    assert.doesNotMatch(written.stdout + written.stderr, ANY_VALUE, args.join(" "));
    return { code, ...written };
  };
  Deno.writeTextFileSync(file, configuration(place, freePort(), freePort()));
  assert.equal((await run("--route", file, "#")).code, 0);
  assert.equal((await run("--config", file)).code, 1);
  const { stdout } = await run("--check-config", file, "--output");
  Deno.writeTextFileSync(file, stdout);
  const again = await run("--check-config", file, "--output");
  assert.deepEqual([again.code, again.stdout], [0, stdout]);
  Deno.removeSync(place.directory, { recursive: true });
});

Deno.test("a variable that holds a word of the file changes no other setting", async () => {
  const place = temporaryPlace();
  const file = `${place.directory}/saguin.yaml`;
  const channels = "telemetry: {type: append, filter: telemetry/#}";
  const up = { peer: "tcp://127.0.0.1:1", client_id: "${env:SAGUIN_TOKEN_AUDIENCE}" };
  const topics = [{ direction: "out", filter: "telemetry/#", topic: "far/$#" }];
  const bridges = `bridges: ${JSON.stringify({ up: { ...up, topics } })}\n`;
  Deno.writeTextFileSync(file, configurationText(place, { channels }) + bridges);
  const real = realDependencies(() => Promise.reject(new Error("no broker starts here")), 0);
  let printed = "";
  const code = await main(["--check-config", file, "--output"], {
    ...real,
    options: { ...real.options, overrides: { variables: { SAGUIN_TOKEN_AUDIENCE: "Telemetry" } } },
    stdout: (text) => printed += text,
    stderr: () => {},
  });
  assert.equal(code, 0);
  assert.equal(printed.match(/SAGUIN_TOKEN_AUDIENCE/g)?.length, 1, printed);
  Deno.removeSync(place.directory, { recursive: true });
});
