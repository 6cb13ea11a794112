/** The setup's certificates after a wrong clock, a kill, and lost or replaced files. */
import assert from "node:assert/strict";
import { servers } from "../../support/tls_listeners.ts";
import { FILES, first, site, withOnlyKeys } from "./setup_folder.ts";

Deno.test("certificates of a clock that ran ahead are renewed under the same CA", async () => {
  using etc = await withOnlyKeys();
  await etc.setup({ days: 3000 });
  const ca = etc.read("ca.pem");
  assert.match(await etc.setup(), /mqtt.pem, which is not valid yet/);
  assert.equal(etc.read("ca.pem"), ca);
  await etc.verify();
});

Deno.test("another CA's certificate stays, and lends no name", async () => {
  using etc = await site();
  const { cert, key } = servers.issue({ commonName: "other", dns: ["mqtt.example.com"] });
  etc.write("mqtt.pem", cert);
  etc.write("mqtt.key", key);
  assert.match(await etc.setup(), /mqtt.pem is not signed by.*\ntls=yes page=yes reload=no/);
  assert.deepEqual([etc.read("mqtt.pem"), etc.read("mqtt.key")], [cert, key]);
});

Deno.test("without the CA's key, nothing is replaced and the setup says what to do", async () => {
  using etc = await site(["ca.pem", "mqtt.pem", "mqtt.key"]);
  etc.ipv4 = "10.0.0.7";
  assert.match(
    await etc.setup(),
    /lacks 10.0.0.7, but.*ca.key is missing[^]*tls=yes page=no reload=no/,
  );
  assert.equal(await etc.shell("echo *.key *.pem"), "mqtt.key ca.pem mqtt.pem\n");
  for (const name of ["ca.pem", "mqtt.pem"]) assert.equal(etc.read(name), first.get(name));
});

Deno.test("a lost ca.pem is made again for the same certificates", async () => {
  using etc = await site(FILES.filter((name) => name !== "ca.pem"));
  assert.equal(await etc.setup(), "tls=yes page=yes reload=no\n");
  await etc.verify();
});

Deno.test("a killed renewal leaves the old pair, and the next run completes it", async () => {
  using etc = await site();
  etc.ipv4 = "10.0.0.7";
  assert.doesNotMatch(await etc.setup({ before: "mv() { kill -9 $$; exit 1; }" }), /tls=/);
  assert.deepEqual(etc.changed(), []);
  await etc.setup();
  await etc.verify("-verify_ip 10.0.0.7");
  assert.deepEqual(etc.changed(), ["mqtt.pem", "page.pem"]);
});
