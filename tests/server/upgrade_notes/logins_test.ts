/** The notes about tokens and login back ends. */
import assert from "node:assert/strict";
import { status, TestBackEnd } from "../../auth/http/back_end.ts";
import { ADDRESSED, withSecret } from "../../auth/jwt/issuer.ts";
import { KEPT } from "../../auth/jwt/site.ts";
import { configurationText, temporaryPlace } from "../../support/broker_process.ts";
import { InProcessServer } from "../../support/server.ts";
import { WireClient } from "../../support/wire.ts";
import { checkedNotes, earlierPlace } from "./site.ts";

const SECRET = "0123456789abcdef0123456789abcdef";

async function notesWith(auth: string, mqtt?: string) {
  const place = earlierPlace();
  const file = `${place.directory}/saguin.yaml`;
  Deno.writeTextFileSync(file, configurationText(place, { mqtt, broker: `auth: {${auth}}` }));
  const { code, stderr, notes } = await checkedNotes(file);
  assert.equal(code, 0, stderr);
  return notes;
}

async function connackWith(auth: string, password: string): Promise<number> {
  await using server = await InProcessServer.start({ broker: `auth: {${auth}}` });
  using client = await WireClient.open(server.port);
  await client.connect({ userName: "pump", password });
  return (await client.expect("connack")).reasonCode;
}

async function assertLineHelps(block: string, keys: string, password: string): Promise<void> {
  const before = `${block}: {${keys}}`;
  assert.equal(await connackWith(before, password), 0x86);
  const [{ how, line }, ...others] = await notesWith(before);
  assert.deepEqual([how, others], [`add below broker.auth.${block}`, []]);
  const after = `${block}: {${keys}, ${line}}`;
  assert.deepEqual(await notesWith(after), []);
  assert.equal(await connackWith(after, password), 0);
}

Deno.test("the check's line admits tokens with an audience again", async () => {
  await assertLineHelps("jwt", `secret: ${SECRET}`, withSecret(SECRET));
});

Deno.test("the check's line admits the users of a go-auth back end that has its own words", async () => {
  await using backEnd = new TestBackEnd(() => new Response("welcome"));
  const keys = `url: "${backEnd.origin}", timeout: 60s`;
  await assertLineHelps("http", `dialect: go-auth, ${keys}`, "any");
  assert.deepEqual(await notesWith(`http: {dialect: emqx, ${keys}}`), []);
});

Deno.test("the check's line lets a device use its session with a token and through the back end", async () => {
  await using backEnd = new TestBackEnd(() => status(200));
  const auth = `jwt: {secret: ${SECRET}, ${ADDRESSED}}, ` +
    `http: {dialect: go-auth, response: status, url: "${backEnd.origin}", timeout: 60s}`;
  const { directory } = temporaryPlace();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }) };
  const file = `${directory}/acl.yaml`;
  const mqtt = `acl_file: ${file}`;
  Deno.writeTextFileSync(file, "roles: {r: [{topic: a, allow: [read]}]}\nusers: {pump: [r]}\n");
  await using server = await InProcessServer.start({ mqtt, broker: `auth: {${auth}}` });
  const connack = async (password: string) => {
    using client = await WireClient.open(server.port);
    await client.connect({ clientId: "device", userName: "pump", password, ...KEPT });
    const { reasonCode, sessionPresent } = await client.expect("connack");
    return [reasonCode, sessionPresent];
  };
  assert.deepEqual(await connack(withSecret(SECRET)), [0, false]);
  assert.deepEqual(await connack("any"), [0x85, false]);
  const [{ how, line }, ...others] = await notesWith(auth, mqtt);
  assert.deepEqual([how, others], [`add to ${file}`, []]);
  Deno.writeTextFileSync(file, `${line}\n`, { append: true });
  assert.deepEqual(await notesWith(auth, mqtt), []);
  await server.restart();
  assert.deepEqual(await connack("any"), [0, true]);
});
