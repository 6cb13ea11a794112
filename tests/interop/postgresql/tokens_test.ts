import assert from "node:assert/strict";
import { ADDRESSED, keySet, KeySetServer, Signer } from "../../auth/jwt/issuer.ts";
import { KEPT, TokenSite } from "../../auth/jwt/site.ts";
import { runToEnd, temporaryPlace } from "../../support/broker_process.ts";
import { until } from "../../support/wait.ts";
import { PASSWORD, serverOfFile } from "./support/server.ts";
import { findingsIn } from "./support/subject.ts";

const server = await serverOfFile();

Deno.test("keys and logins move from memory through SQLite to PostgreSQL and its standby", async () => {
  const [first, second] = ["1", "2"].map((kid) => new Signer("ES256", kid));
  const down = () => new Response("", { status: 503 });
  await using issuer = new KeySetServer(() => new Response(keySet(first)));
  const keys = `jwks_url: "${issuer.url}", ${ADDRESSED}`;
  const acl = { sub: ["news/#"] };
  const { directory: snapshotDir } = temporaryPlace();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(snapshotDir, { recursive: true }) };
  await using site = await TokenSite.start(keys, {}, { provider: "memory", snapshotDir });
  const { broker, guarded } = site;
  using device = await site.mqtt(first.token({ acl }), "device", KEPT);
  await guarded.subscribe(device, "news/#");
  await device.disconnect();
  await broker.stop();

  issuer.answer = down;
  const schema = server.schema();
  const passwordFile = `${broker.directory}/password`;
  Deno.writeTextFileSync(passwordFile, PASSWORD);
  const url = server.url.replace(`:${PASSWORD}`, "");
  const commands = [
    ["--snapshots-to-sqlite", snapshotDir, broker.database],
    [
      "--sqlite-to-postgresql",
      broker.database,
      url,
      "--schema",
      schema,
      "--password-file",
      passwordFile,
    ],
  ];
  for (const command of commands) {
    const { code, stdout, stderr } = await runToEnd(command);
    assert.equal(code, 0, stdout + stderr);
  }

  const storage = { url: server.url, providerKeys: `schema: ${schema}`, broker: "standby: true" };
  await using one = await TokenSite.start(keys, {}, storage);
  using writer = await one.mqtt(first.token({ sub: "writer" }));
  await one.guarded.publish(writer, "news/a", "kept");
  await using two = await TokenSite.standBy(keys, storage);
  issuer.answer = () => new Response(keySet(second));
  await one.guarded.reload({});
  await one.broker.line(/msg="keys for tokens"/);
  issuer.answer = down;
  await one.broker.kill();
  await until(
    "the standby to serve",
    () => two.broker.lines.some((line) => /the broker is running/.test(line)),
    60_000,
  );
  assert.equal(await two.connack(first.token()), 0x88);
  using back = await two.mqtt(second.token({ acl }), "device", KEPT);
  await back.expectPublish("news/a", "kept");
  await two.broker.stop();
  assert.deepEqual(await findingsIn(server, schema), []);
});
