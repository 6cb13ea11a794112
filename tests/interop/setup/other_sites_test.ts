import assert from "node:assert/strict";
import { DOWNLOAD, Machine } from "../../packaging/setup/machine.ts";
import {
  CONFIG,
  edit,
  eventually,
  expectLogins,
  expectRefusal,
  installPackage,
  installVersion,
  passwordOf,
  setUp,
  stateOf,
} from "./site.ts";

Deno.test("the package's file gives way only while it is unedited and nothing is stored", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  edit(machine, CONFIG, "id: saguin", "id: mine");
  await expectRefusal(machine, /edited by hand/, "--remote-page");
  edit(machine, CONFIG, "id: mine", "id: saguin");

  await machine.run("mosquitto_pub -q 1 -r -t a -m b");
  const before = await stateOf(machine);
  assert.match(await machine.run("saguin-setup"), /keeps its configuration.*holds data/);
  assert.equal(await stateOf(machine), before);

  await machine.run("dpkg --purge saguin");
  await installPackage(machine);
  await expectLogins(machine, await machine.run("saguin-setup"));
  await installVersion(machine, "/usr/bin/saguin", "0.6.0");
  await expectRefusal(machine, /apt install/);
});

Deno.test("a message that arrives during the questions keeps the package's site, until that is put aside", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  const { code, said } = await machine.attempt(
    `{ until grep -qs Folder /tmp/seen; do sleep 0.2; done; mosquitto_pub -q 1 -r -t a -m kept; printf '\\n\\n\\n'; } |
      script -qefc saguin-setup /tmp/seen`,
  );
  assert.match(said, /stored data meanwhile/);
  assert.equal(code, 1);
  await eventually(machine, "mosquitto_sub -t a -C 1 -W 5");

  await machine.run(/sudo systemctl stop.*/.exec(said)[0].replaceAll("sudo ", ""));
  await machine.run("install -D /dev/null /var/backups/saguin/disk-000001-20270101T000000Z.db");
  const report = await machine.run("saguin-setup; grep -q kept /var/lib/saguin.old-*/saguin.db");
  assert.match(report, /saguin-setup --from \/var\/backups\/saguin\n/);
  await expectLogins(machine, report);
});

Deno.test("purging a removed package spares the site that an archive has taken over", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  await machine.run("dpkg --remove saguin");
  await setUp(machine);
  await machine.run(
    `dpkg --purge saguin; ls ${CONFIG} /var/lib/saguin/saguin.db; systemctl is-enabled saguin`,
  );
});

Deno.test("after a failed check, the file and the unit agree on the backup folder", async () => {
  await using machine = await Machine.boot();
  await setUp(machine);
  await machine.run("chmod 600 /etc/saguin/users.passwd");
  assert.match((await machine.setup("--backup-dir=/srv/new")).said, /would not start/);
  for (const file of [CONFIG, "/etc/systemd/system/saguin.service.d/backups.conf"]) {
    assert.match(machine.read(file), /\/srv\/new/);
  }
});

Deno.test("an upgrade whose start fails has named its backup", async () => {
  await using machine = await Machine.boot();
  await setUp(machine);
  await installVersion(machine, "/usr/bin/saguin", "0.6.0");
  const failing = `#!/bin/sh\n[ "$1" != restart ] && exec /usr/bin/systemctl "$@"\n`;
  machine.write("/usr/local/bin/systemctl", failing, 0o755);
  assert.match((await machine.setup()).said, /before-upgrade\/disk-.*does not start/s);
});

Deno.test("the package takes over an archive's site, whose passwords outlast a purge", async () => {
  await using machine = await Machine.boot();
  await machine.copyExecutable();
  const report = await setUp(machine);
  const pid = machine.read("/run/units/saguin.pid");
  await installPackage(machine);
  assert.notEqual(machine.read("/run/units/saguin.pid"), pid);
  await expectLogins(machine, report);
  await machine.run("dpkg --purge saguin; test -e /var/backups/saguin/ca/ca.key");
  assert.match(await setUp(machine), /MQTT user +as before/);
  await expectLogins(machine, report);
});

Deno.test("a site with its own unit, paths and variables is upgraded and otherwise left", async () => {
  await using machine = await Machine.boot();
  await machine.copyExecutable();
  await installVersion(machine, "/usr/local/bin/saguin", "0.6.0");
  machine.write(
    "/etc/systemd/system/saguin.service",
    `[Service]\nUser=saguin\nEnvironment=SAGUIN_SITE=north
ExecStart=/usr/local/bin/saguin --config ${CONFIG} --data /var/lib/saguin\n`,
  );
  const said = await machine.run(
    "useradd -rU saguin; install -d -g saguin -m 2755 /etc/saguin; saguin --init /etc/saguin",
  );
  edit(machine, CONFIG, "broker:\n", "broker:\n  id: ${env:SAGUIN_SITE}\n");
  edit(machine, CONFIG, "saguin-edits", "/var/lib/saguin/edits");
  const login = `-u device -P ${passwordOf("device", said)}`;
  await eventually(machine, `systemctl start saguin; mosquitto_pub ${login} -q 1 -r -t a -m kept`);

  await machine.run("touch /var/lib/saguin/before-upgrade");
  await expectRefusal(machine, /no backup, so nothing was upgraded/);
  await machine.run("rm /var/lib/saguin/before-upgrade");

  const files = () => machine.run("find /etc -type l -print -o -type f -exec cksum {} +");
  const before = await files();
  assert.match(await setUp(machine), /Upgraded from 0.6.0/);
  assert.equal(await files(), before);
  assert.equal(await machine.run(`mosquitto_sub ${login} -t a -C 1 -W 60`), "kept\n");
  await machine.run(
    `cmp "$1/saguin" /usr/local/bin/saguin; test ! -e /usr/bin/saguin
    grep -q kept /var/lib/saguin/before-upgrade/*.db`,
    DOWNLOAD,
  );
});

Deno.test("a terminal gets three questions", async () => {
  await using machine = await Machine.boot();
  const report = await machine.run(
    `cd "$1"; printf '%s\\n' yes /srv/mine y yes http://127.0.0.1:81/x | script -qec ./saguin-setup /dev/null`,
    DOWNLOAD,
  );
  assert.match(report, /:9443.*alerts go to http:\/\/127.0.0.1:81.*Backups +\/srv\/mine/s);
});

Deno.test("a site without openssl gets TLS and further flags later, and keeps its edits", async () => {
  await using machine = await Machine.boot();
  await machine.run("mv /usr/bin/openssl /tmp");
  const report = await setUp(machine, "--remote-page");
  assert.match(report, /openssl is not installed.*page stays closed/s);
  await machine.run("mv /tmp/openssl /usr/bin");
  edit(machine, CONFIG, "# replay:", "replay:");
  assert.match(await setUp(machine, "--remote-page", "--backup-dir=/srv/new"), /:9443/);
  await expectLogins(machine, report);
  assert.match(await machine.run("saguin-setup --check"), /: ok\nchannel "replay"/);
  assert.match(machine.read(CONFIG), /backup_dir: "\/srv\/new"/);
});
