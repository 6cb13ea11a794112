import assert from "node:assert/strict";
import { DOWNLOAD, Machine } from "../../packaging/setup/machine.ts";
import {
  CONFIG,
  edit,
  eventually,
  expectLogins,
  expectRefusal,
  installVersion,
  setUp,
  stateOf,
} from "./site.ts";

Deno.test("the setup changes nothing without systemd, root, its lock or its ports", async () => {
  await using machine = await Machine.boot();
  await expectRefusal(machine, /--phone has no value/, "--phone", "--remote-page");
  await expectRefusal(machine, /--fone is no flag/, "--fone=http://127.0.0.1/secret");

  const { said } = await machine.attempt(
    `install "$1/saguin-setup" /tmp; setpriv --reuid nobody /tmp/saguin-setup ||
    flock /run/saguin-setup.lock /tmp/saguin-setup`,
    DOWNLOAD,
  );
  assert.match(said, /takes root.*another saguin-setup is running/s);

  await machine.run("mosquitto -d >/dev/null 2>&1");
  await eventually(machine, "mosquitto_pub -t a -m b");
  await expectRefusal(machine, /mosquitto \(process \d+.*\) has port 1883/);
  await machine.run("mosquitto_pub -t a -m b; rmdir /run/systemd/system");
  await expectRefusal(machine, /does not run systemd.*--init/s);
});

Deno.test("one command makes a site, and later runs check and upgrade it", async (t) => {
  await using machine = await Machine.boot();
  const backups = `/srv/it's "100%" #1 $HOME`;
  const flags = [
    "--remote-page",
    "--backup-dir",
    backups,
    "--phone",
    "http://127.0.0.1:81/s3cret$&'%41",
  ];
  const report = await setUp(machine, ...flags);

  await t.step("the printed logins and addresses work, and secrets are closed", async () => {
    await expectLogins(machine, report);
    assert.doesNotMatch(report, /warning/);
    assert.match(report, /starts at every boot.*192.0.2.7:8883.*https:\/\/gateway:9443\//s);
    await machine.run("curl -fsS --cacert /etc/saguin/ca.pem https://gateway:9443/health");
    assert.doesNotMatch(report + machine.read("/run/units/saguin.log"), /s3cret|token=/);
    const readableBy = (user: string) =>
      machine.run(
        `cd /etc/saguin; setpriv --reuid $1 --regid $(id -g $1) --clear-groups find * -readable`,
        user,
      );
    assert.equal(await readableBy("nobody"), "ca.pem\nmqtt.pem\npage.pem\n");
    assert.doesNotMatch(await readableBy("saguin"), /ca.key/);
    await machine.run(`test ! -e /var/lib/saguin-setup; test -r /usr/share/saguin/cgroup.sh`);
  });

  await t.step("the same command again restarts nothing and shows no password", async () => {
    const before = await stateOf(machine);
    assert.doesNotMatch(await setUp(machine, ...flags), /password \w{24}/);
    assert.equal(await stateOf(machine), before);
  });

  await t.step("--check fails for a key or a folder that only root can use", async () => {
    await machine.run("chmod 600 /etc/saguin/mqtt.key");
    await expectRefusal(machine, /mqtt.key.*permission denied/i, "--check");
    await machine.run("chmod 640 /etc/saguin/mqtt.key");
    edit(machine, CONFIG, "file_path:", "#file_path:");
    await expectRefusal(machine, /etc\/saguin\/saguin-data, which cannot be written/, "--check");
    edit(machine, CONFIG, "#file_path:", "file_path:");
  });

  await t.step("an older archive is refused, and a newer one makes a backup first", async () => {
    await installVersion(machine, "/usr/bin/saguin", "100.0.0");
    await expectRefusal(machine, /has the older/);
    await installVersion(machine, "/usr/bin/saguin", "0.6.0");
    assert.match(await setUp(machine), /Upgraded from 0.6.0/);
    await machine.run(
      `cmp "$1/saguin" /usr/bin/saguin; test -s "$2"/before-upgrade/*.db`,
      DOWNLOAD,
      backups,
    );
    await expectLogins(machine, report);
  });
});
