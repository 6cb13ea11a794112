import assert from "node:assert/strict";
import { BrokerProcess, configurationText, runToEnd } from "../support/broker_process.ts";
import { printable } from "../support/certificate_cases.ts";
import { Certified } from "../support/certificates.ts";
import { freePort } from "../support/ports.ts";
import { devices, others, servers, write } from "../support/tls_listeners.ts";

Deno.test("the start and --check-config warn of authorities and lists that cannot work", async () => {
  const listed = (subject) => Certified.selfSigned({ commonName: "home", ...subject }).cert;
  const files = [
    [listed({ authority: false }), undefined, /client_ca_file.*is not an authority/],
    [listed({ authority: true, keyUsage: 0x80 }), undefined, /client_ca_file.*not an authority/],
    [listed({ version: 1 }), undefined, /client_ca_file.*version 1/],
    [devices.issue({ commonName: "pump" }).cert, undefined, /client_ca_file.*not an authority/],
    [devices.cert, devices.revoke() + others.revoke(), /crl_file.*a list from .*others/],
    [devices.cert, devices.writingItsName(printable("DEVICES")).revoke(), undefined],
    [listed({ version: 1 }) + devices.cert, undefined, undefined],
    [listed({ authority: false, purpose: "client" }), undefined, undefined],
  ];
  const own = servers.issue({ commonName: "broker", notAfter: new Date("2099-01-01") });
  await using broker = await BrokerProcess.start((place) => {
    const secure = files.map(([authorities, lists], i) => ({
      name: `case${i}`,
      address: `127.0.0.1:${freePort()}`,
      tls: {
        cert_file: write(place, "c", own.cert),
        key_file: write(place, "k", own.key),
        client_ca_file: write(place, `${i}.pem`, authorities),
        crl_file: lists && write(place, `${i}.crl`, lists),
      },
    }));
    const tcp = [{ name: "plain", address: `127.0.0.1:${place.port}` }, ...secure];
    return configurationText(place, { provider: "memory", listen: `tcp: ${JSON.stringify(tcp)}` });
  });
  await broker.line(/cannot work as written.*case4/);
  const { code, stderr } = await runToEnd(["--check-config", broker.configurationPath]);
  assert.equal(code, 0);
  for (const lines of [stderr.split("\n"), broker.lines.filter((line) => /WARN/.test(line))]) {
    for (const [i, [, , expected]] of files.entries()) {
      const said = lines.filter((line) => line.includes(`[case${i}]`));
      assert.equal(said.length, expected ? 1 : 0, `${i}: ${said}`);
      if (expected) assert.match(said[0], expected);
    }
  }
});
