/** The setup's certificates and their usual renewals. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText, runToEnd } from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";
import { Etc, site, withOnlyKeys } from "./setup_folder.ts";

const DAY_MS = 86_400_000;

Deno.test("the setup's certificates have the machine's names and pass a strict verifier", async () => {
  using etc = await site();
  await etc.verify("-verify_hostname gateway.local -verify_ip fd00::a02");
  const names = "DNS:gateway.plant.example, DNS:gateway, DNS:gateway.local, DNS:localhost, " +
    "IP Address:127.0.0.1, IP Address:0:0:0:0:0:0:0:1, IP Address:192.168.1.10, IP Address:FD00:0:0:0:0:0:0:A02";
  assert.equal(await etc.names("page"), names);
  assert.equal(await etc.names("mqtt"), `${names}, DNS:127.0.0.1, DNS:192.168.1.10`);
  const years = (name: string) =>
    Math.round((+etc.certificate(name).validToDate - Date.now()) / DAY_MS / 365);
  assert.deepEqual([years("ca"), years("mqtt")], [20, 10]);
  // Apple counts the last second too, and demands the key's usage.
  const page = etc.certificate("page");
  assert.equal(+page.validToDate + 1000 - +page.validFromDate, 825 * DAY_MS);
  assert.match(
    await etc.shell("openssl x509 -in page.pem -noout -ext extendedKeyUsage"),
    /Server Auth/,
  );
});

Deno.test("a new name or address renews with the old names, and a temporary address does not", async () => {
  using etc = await site();
  etc.temporary = "2222";
  assert.equal(await etc.setup(), "tls=yes page=yes reload=no\n");
  assert.deepEqual(etc.changed(), []);
  etc.ipv4 = "10.0.0.7";
  assert.match(await etc.setup(), /mqtt.pem, which lacks 10.0.0.7[^]*reload=yes/);
  etc.host = "n".repeat(63);
  etc.write("certificate-names", "\nhttp://wrong\r\nMQTT.example.com\r\n203.0.113.5");
  assert.match(await etc.setup(), /wrong is no host name/);
  await etc.verify("-verify_hostname mqtt.example.com -verify_ip 203.0.113.5");
  await etc.verify(`-verify_hostname ${etc.host}.local -verify_ip 10.0.0.7`);
  await etc.verify("-verify_hostname gateway.local -verify_ip 192.168.1.10");
  assert.deepEqual(etc.changed(), ["mqtt.pem", "page.pem"]);
});

Deno.test("a host name that no certificate can hold is left out", async () => {
  using etc = new Etc();
  for (etc.host of ["(none)", "", "küche", "Anna's $pi", "a,b", "-pi", "n".repeat(64)]) {
    assert.equal(await etc.setup({ before: "machine_names | grep DNS; exit" }), "DNS:localhost\n");
  }
});

Deno.test("without openssl, or with a clock from before the build, the setup says why there is no TLS", async () => {
  using etc = new Etc();
  assert.match(
    await etc.setup({ before: "PATH=/nowhere" }),
    /^openssl is not installed.*no TLS.*\ntls=no/,
  );
  assert.match(
    await etc.setup({ before: "BUILT_AT=9000000000" }),
    /^The clock says.*no TLS[^]*tls=no/,
  );
});

Deno.test("the broker names the setup for an expiring certificate, and serves the renewed one", async () => {
  using etc = await withOnlyKeys();
  await etc.setup({ days: -820 });
  const [port, page] = [freePort(), freePort()];
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      provider: "memory",
      broker: `operations: {listen: {tcp: {address: "127.0.0.1:${page}"}}}`,
      listen: `tcp:
  - {name: plain, address: "127.0.0.1:${place.port}"}
  - {name: tls, address: "127.0.0.1:${port}", tls: {cert_file: ${etc.path}/page.pem, key_file: ${etc.path}/page.key}}`,
    })
  );
  await broker.line(/expires soon.*renew_with="sudo saguin-setup"/);
  const problems = async () =>
    (await fetch(`http://127.0.0.1:${page}/v1/operations/overview/status`)).text();
  assert.match(await problems(), /expires on \S+ Renew it with: sudo saguin-setup/);
  const { stdout, stderr } = await runToEnd(["--check-config", broker.configurationPath]);
  assert.match(stdout + stderr, /renew it with: sudo saguin-setup/);

  assert.match(
    await etc.setup(),
    /^Renewing \S+page.pem, which has ended or ends soon.*\ntls=yes page=yes reload=yes/,
  );
  await broker.reload();
  const said = await etc.shell(
    `openssl s_client -connect 127.0.0.1:${port} -CAfile ca.pem -x509_strict -verify_ip 127.0.0.1`,
  );
  assert.match(said, /Verify return code: 0/);
  assert.ok(said.includes(etc.read("page.pem")));
});
