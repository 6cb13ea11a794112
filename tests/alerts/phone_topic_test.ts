/** The one topic of ntfy that the page offers. Nothing here posts to ntfy. */
import assert from "node:assert/strict";
import { loadConfiguration } from "../../src/config/load.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";
import { PhoneTopic } from "../../src/operations/alerts/phone.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { Receiver } from "../bridge/receiver.ts";
import { InProcessServer } from "../support/server.ts";

async function start(options = {}): Promise<InProcessServer> {
  const server = new InProcessServer(options);
  const reader = `reader:${cheapHash("secret")}:/v1/operations\n`;
  Deno.writeTextFileSync(`${server.place.directory}/operators`, reader, { append: true });
  await server.start();
  return server;
}

const offer = async (server, operator?) =>
  JSON.parse((await server.request("alerts/status?phone=true", "GET", operator)).body).phone;

Deno.test("a broker keeps one topic, also in a copy of its database, for those who may save", async () => {
  await using server = await start();
  const [first, second] = await Promise.all([offer(server), offer(server)]);
  assert.match(first.topic, /^saguin-[\da-f]{20}$/);
  assert.deepEqual(second, first);
  assert.deepEqual(await offer(server, "reader"), { topic: null, free_name: "phone" });
  await server.restart();
  assert.deepEqual(await offer(server), first);

  await using restored = new InProcessServer();
  server.sql(`VACUUM INTO '${restored.place.database}'`);
  await restored.start();
  assert.deepEqual(await offer(restored), first);

  server.sql("UPDATE latest_values SET payload = x'7b' WHERE topic = 'phone'");
  await server.restart();
  const { topic, is_stored } = await offer(server);
  assert.ok(is_stored && topic !== first.topic);
});

Deno.test("a topic that storage refuses stays the same, and is stored later", async () => {
  await using server = await start();
  server.sql(
    "CREATE TRIGGER broken BEFORE INSERT ON latest_values BEGIN SELECT RAISE(ABORT, 'broken'); END",
  );
  const first = await offer(server);
  assert.deepEqual(await offer(server), { ...first, is_stored: false });
  server.sql("DROP TRIGGER broken");
  await offer(server);
  await server.restart();
  assert.deepEqual(await offer(server), { ...first, is_stored: true });
});

Deno.test("a webhook to ntfy outranks the stored topic, and the lines take a free name", async () => {
  using receiver = new Receiver();
  await using server = await start();
  const { topic: kept } = await offer(server);
  const hook = (path, filter = "$SYS/alerts/#") =>
    receiver.webhook([filter], { peer: `http://127.0.0.1:${receiver.port}/${path}` });
  const offeredWith = async (bridges) => {
    server.configure({ more: `bridges: ${JSON.stringify(bridges)}` });
    await server.restart();
    const { topic, free_name, configured } = await offer(server);
    return [topic, free_name, configured?.name];
  };
  assert.deepEqual(await offeredWith({ phone: hook("chat", "door") }), [
    kept,
    "phone_2",
    undefined,
  ]);
  assert.deepEqual(
    await offeredWith({
      phone: hook("bell?tpl=1", "door"),
      phone_2: hook("saguin-3w5e11264sgsf?tpl=1"),
    }),
    ["saguin-3w5e11264sgsf", "phone_3", "phone_2"],
  );
  assert.doesNotMatch(JSON.stringify(await offer(server, "reader")), /saguin-|phone_2/);
});

Deno.test("a topic that the user chose stays a secret", async () => {
  const own = `saguin-${"0a".repeat(16)}`;
  for (
    const [written, topic] of [[own, own], ["family", null]]
  ) {
    const text =
      `bridges: {phone: {peer: "https://ntfy.sh/${written}", topics: [{direction: out, filter: a}]}}`;
    const readFile = () => new TextEncoder().encode(text);
    const { settings, findings } = loadConfiguration("/etc/saguin.yaml", {
      ...DEFAULT_LOAD_OPTIONS,
      readFile,
    });
    assert.ifError(findings);
    assert.deepEqual(await new PhoneTopic().offer(settings, [], true), {
      topic,
      free_name: "phone_2",
      configured: { name: "phone", is_public: true },
    });
  }
});
