/** The script's part in `--from`. `dead_card_test.ts` has the longer stories. */
import assert from "node:assert/strict";
import { siteText } from "../../../src/cli/setup/site_template.ts";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { ComingBack, MAIN } from "../../cli/setup/from/rig.ts";
import { Machine } from "../../packaging/setup/machine.ts";
import { Certified } from "../../support/certificates.ts";
import { setUp } from "./site.ts";

Deno.test("a read-only disk brings back the passwords, the trust and the messages", async () => {
  using source = await ComingBack.open();
  const ca = Certified.authority("old", "rsa");
  const { cert, key } = ca.issue({ commonName: "old", addresses: ["127.0.0.99"] });
  const text = siteText({
    backupDir: "/mnt/old",
    backupFiles: true,
    tls: true,
    remotePage: false,
    phone: "",
  })
    .replace("channels:\n", "$&  log: {type: append, retention_period: none}\n");
  source.backup("saguin", 1, {
    files: {
      [MAIN]: text,
      "/etc/saguin/users.passwd": `device:${cheapHash("secret")}\n`,
      "/etc/saguin/operators.passwd": `admin:${cheapHash("secret")}:everything\n`,
      "/etc/saguin/mqtt.pem": cert,
      "/etc/saguin/mqtt.key": key,
    },
  });
  const trusted = source.write("saguin/ca/ca.pem", ca.cert);
  source.write("saguin/ca/ca.key", ca.key);

  await using machine = await Machine.boot(source.disk);
  assert.match(await setUp(machine, "--from", source.disk), /comes from .*disk-000001/);
  assert.equal(machine.read(MAIN), text.replace("/mnt/old", "/var/backups/saguin"));
  for (const host of ["127.0.0.99", "192.0.2.7"]) {
    const read =
      `mosquitto_sub -V 5 -h ${host} -p 8883 --cafile "$1" -u device -P secret -t 'log/#' -C 1 -W 60`;
    assert.equal(await machine.run(read, trusted), "kept\n");
  }
});

Deno.test("a moved site comes back on a port below 1024, and is told of certbot's hook", async () => {
  using source = await ComingBack.open();
  const ca = Certified.authority("public", "rsa");
  const { cert, key } = ca.issue({ commonName: "gateway", dns: ["localhost"] });
  source.backup("saguin", 1, {
    files: {
      [MAIN]: `broker:
  mqtt:
    listen:
      tcp: {address: "127.0.0.1:443", tls: {cert_file: tls/fullchain.pem, key_file: tls/privkey.pem}}
  storage: {providers: {disk: {file_path: /var/lib/saguin/saguin.db, backup_dir: /mnt/old}}}
channels: {log: {type: append, retention_period: none}}
`,
      "/etc/saguin/tls/fullchain.pem": cert,
      "/etc/saguin/tls/privkey.pem": key,
    },
  });
  await using machine = await Machine.boot(source.disk);
  const report = await setUp(machine, "--from", source.disk);
  assert.match(report, /no hook of certbot.*\/etc\/saguin\/tls.*expire/s);
  machine.write("/tmp/ca.pem", ca.cert);
  const read = "mosquitto_sub -V 5 -p 443 --cafile /tmp/ca.pem -t 'log/#' -C 1 -W 60";
  assert.equal(await machine.run(read), "kept\n");
});
