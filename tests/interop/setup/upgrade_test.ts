import assert from "node:assert/strict";
import { DOWNLOAD, Machine } from "../../packaging/setup/machine.ts";
import { hasHistory } from "../../support/releases.ts";
import { bootWithRelease, OLD_DOWNLOAD } from "./released.ts";
import {
  CONFIG,
  edit,
  eventually,
  expectRefusal,
  installPackage,
  installVersion,
  passwordOf,
  setUp,
} from "./site.ts";

const MIGRATION = `python3 -c 'import sqlite3
sqlite3.connect("/var/lib/saguin/saguin.db").execute("PRAGMA user_version=1000")'`;

/** Gives the archive an executable that passes every check, and runs these commands in place of a broker. */
function spoilArchive(machine: Machine, commands: string): void {
  const script = `[ "$1" != --config ] || { ${commands}\nexit 1; }\nexec /opt/saguin "$@"\n`;
  machine.write(`${DOWNLOAD}/saguin`, `#!/bin/sh\n${script}`);
}

/** Returns the blocks of commands that a failed upgrade prints. */
async function failToUpgrade(machine: Machine): Promise<string[]> {
  const { code, said } = await machine.setup();
  assert.match(said, /the broker has stopped.*To go back to saguin 0.6.0/s);
  assert.equal(code, 1);
  return commandsIn(said);
}

function commandsIn(said: string): string[] {
  return said.match(/(^ {2}sudo .*\n)+/gm).map((block) => block.replaceAll("sudo ", ""));
}

Deno.test("an upgrade that fails leaves a way back", async (t) => {
  await using machine = await Machine.boot();
  const backups = "/srv/it's mine";
  const login = `-u device -P ${
    passwordOf("device", await setUp(machine, "--backup-dir", backups))
  }`;
  const publish = (text) => eventually(machine, `mosquitto_pub ${login} -q 1 -r -t a -m ${text}`);
  const expectMessage = (text) =>
    eventually(machine, `mosquitto_sub ${login} -t a -C 1 -W 5 | grep -x ${text}`);
  await publish("first");
  await installVersion(machine, "/usr/bin/saguin", "0.6.0");
  await machine.run(
    "echo '# old' | tee -a /usr/sbin/saguin-setup /usr/lib/systemd/system/saguin.service",
  );
  const program = () =>
    machine.run(
      `cksum /usr/bin/saguin* /usr/sbin/saguin* /usr/lib/systemd/system/saguin* /usr/share/saguin/*`,
    );
  const old = await program();

  await t.step("it is refused if its backup fails", async () => {
    await machine.run(`touch "$1/before-upgrade"`, backups);
    await expectRefusal(machine, /no backup, so nothing was upgraded/);
    await machine.run(`rm "$1/before-upgrade"`, backups);
  });

  await t.step("the printed commands bring the old version back, and keep the data", async () => {
    spoilArchive(machine, ":");
    const blocks = await failToUpgrade(machine);
    assert.deepEqual(await failToUpgrade(machine), blocks);
    assert.doesNotMatch(blocks[0], /--restore/);
    await machine.run(blocks[0]);
    assert.equal(await program(), old);
    await expectMessage("first");
  });

  await t.step("they restore migrated data, also after a second version has failed", async () => {
    await publish("second");
    spoilArchive(machine, ":");
    const blocks = await failToUpgrade(machine);
    spoilArchive(machine, MIGRATION);
    assert.deepEqual(await failToUpgrade(machine), blocks);
    await machine.run(blocks[0]);
    await eventually(machine, "! systemctl is-active saguin || exit 1");
    await machine.run(blocks[1]);
    assert.equal(await program(), old);
    await expectMessage("second");
  });
});

/** Unpacks the installed files as another version of the package. */
function unpackPackage(machine: Machine, version: string) {
  return machine.run(
    `mkdir /root/tree; cd /root/tree; mkdir DEBIAN
    dpkg -L saguin | tail -n +2 | tar -cf - --no-recursion -T - 2>/dev/null | tar -xf -
    for name in preinst postinst prerm postrm; do cp /var/lib/dpkg/info/saguin.$name DEBIAN/$name; done
    dpkg -s saguin | sed "/^Status/d; s/^Version.*/Version: $1/" >DEBIAN/control
    TMPDIR=/root dpkg-deb -Znone --build . ../next.deb; cd ..; rm -r tree; dpkg --unpack next.deb`,
    version,
  );
}

Deno.test("the package's upgrade stops its broker only to restart it", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  const pid = () => machine.run("systemctl show -p MainPID --value saguin");
  const old = await pid();
  const unpacked = "/usr/lib/saguin/program-0123456789abcdef";
  await machine.run(`mkdir -p ${unpacked}`);

  await unpackPackage(machine, "2");
  assert.equal(await pid(), old);
  await machine.run(`test -d ${unpacked}`);
  assert.doesNotMatch(await machine.run("dpkg --configure saguin"), /^saguin: /m);
  await machine.run(`test ! -e ${unpacked}`);
  await eventually(machine, `saguin --health ${CONFIG}`);
  assert.notEqual(await pid(), old);

  // The script of an older package only starts the service.
  await unpackPackage(machine, "1");
  assert.equal(await pid(), "0\n");
});

Deno.test("the package says that its new version does not start, and how to go back", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  await unpackPackage(machine, "2");
  await machine.run(`install -D "$1/saguin" /opt/saguin`, DOWNLOAD);
  spoilArchive(machine, ":");
  await machine.run(`install "$1/saguin" /usr/bin/saguin`, DOWNLOAD);
  assert.match(
    await machine.run("dpkg --configure saguin"),
    /version 2 does not start.*sudo dpkg -i saguin_1_all.deb.*--restore/s,
  );

  // A service that its owner keeps off has not failed.
  await unpackPackage(machine, "3");
  await machine.run("systemctl disable saguin");
  assert.doesNotMatch(await machine.run("dpkg --configure saguin"), /does not start/);
});

Deno.test("the package leaves the old broker running until the new version passes its check", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  const pid = () => machine.run("systemctl show -p MainPID --value saguin");
  const old = await pid();
  await unpackPackage(machine, "2");
  edit(machine, CONFIG, "page_size:", "page_sise:");
  const said = await machine.run("dpkg --configure saguin");
  assert.match(said, /page_sise.*goes on with the earlier version.*sudo saguin-setup\n/s);
  assert.equal(await pid(), old);

  // The next upgrade finishes this one too.
  edit(machine, CONFIG, "page_sise:", "page_size:");
  await unpackPackage(machine, "3");
  await machine.run("dpkg --configure saguin");
  assert.notEqual(await pid(), old);
  // The schema stays as it is, so the old version needs no backup.
  await machine.run("test ! -e /var/lib/saguin/before-upgrade; test ! -e /usr/libexec/saguin");
});

/** Lets the real broker upgrade the data and get ready, but no client in. Then the service fails. */
const UPGRADE_AND_FAIL = `sed 's/:1883/:1884/; s/:9883/:9884/' ${CONFIG} >/tmp/moved.yaml
/opt/saguin --config /tmp/moved.yaml &
until mosquitto_pub -p 1884 -t ready -n; do sleep 0.2; done
kill $!; wait`;

for (const kind of ["package", "archive"]) {
  Deno.test({
    name: `the ${kind}'s way back brings the last release back from upgraded data`,
    ignore: !hasHistory(),
    async fn() {
      await using machine = await bootWithRelease();
      await machine.run(`install -D "$1/saguin" /opt/saguin`, DOWNLOAD);
      const old = machine.read(`${OLD_DOWNLOAD}/saguin`);
      machine.write(`${DOWNLOAD}/saguin`, old);
      await installPackage(machine);
      await machine.run("mosquitto_pub -q 1 -r -t a -m before");
      let blocks: string[];
      spoilArchive(machine, UPGRADE_AND_FAIL);
      if (kind === "package") {
        await unpackPackage(machine, "1");
        await machine.run("mv /root/next.deb /saguin_1_all.deb; dpkg --configure saguin");
        await unpackPackage(machine, "2");
        await machine.run(`install "$1/saguin" /usr/bin/saguin`, DOWNLOAD);
        blocks = commandsIn(await machine.run("dpkg --configure saguin"));
      } else {
        await machine.run("rm /var/lib/dpkg/info/saguin.*; : >/var/lib/dpkg/status");
        blocks = commandsIn((await machine.setup()).said);
      }
      await eventually(machine, "! systemctl is-active saguin || exit 1");
      await machine.run(`cd /; ${blocks[0]}`);
      await eventually(machine, "grep 'start the newer saguin' /run/units/saguin.log");
      await machine.run(blocks[1]);
      assert.equal(machine.read("/usr/bin/saguin"), old);
      await eventually(machine, "mosquitto_sub -t a -C 1 -W 5 | grep -x before");
    },
  });
}

Deno.test("the package raises no doubt about a service whose file needs its variables", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  await machine.run(`mkdir /etc/systemd/system/saguin.service.d`);
  machine.write(
    "/etc/systemd/system/saguin.service.d/a.conf",
    "[Service]\nEnvironment=SAGUIN_NAME=gw\n",
  );
  await machine.run(
    `sed -i 's/id: saguin /id: "\${env:SAGUIN_NAME}" /' ${CONFIG}; grep env: ${CONFIG}`,
  );
  await unpackPackage(machine, "2");
  assert.doesNotMatch(await machine.run("dpkg --configure saguin"), /^saguin: /m);
  await eventually(machine, `SAGUIN_NAME=gw saguin --health ${CONFIG}`);
});

Deno.test("the package makes room for its next executable on a tight disk", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  await machine.run(`mkdir -p /usr/lib/saguin; head -c 20M /dev/zero >/usr/lib/saguin/runtime-old
    head -c 10M /dev/zero >>/usr/bin/saguin
    mount -o remount,size=$(($(df -k --output=used /usr | tail -n 1) + 5000))k /
    mount -t tmpfs elsewhere /root`);
  await unpackPackage(machine, "2");
  await machine.run("dpkg --configure saguin");
  await eventually(machine, `saguin --health ${CONFIG}`);
});

/** Stands for a disk with room for one version. It must not lose the folder of a running broker. */
const TIGHT_DISK = `if [ "$SAGUIN_CACHE" = /usr/lib/saguin ]; then
  [ ! -e /usr/lib/saguin/runtime-old ] || exit 1
  systemctl is-active saguin || mkdir -p /usr/lib/saguin/runtime-new
fi`;

for (const kind of ["package", "archive"]) {
  Deno.test(`the ${kind} unpacks in the old version's place if there is no room beside it`, async () => {
    await using machine = await Machine.boot();
    await (kind === "package" ? installPackage(machine) : setUp(machine));
    await machine.run("mkdir -p /usr/lib/saguin/runtime-old");
    await machine.run(`install -D "$1/saguin" /opt/saguin`, DOWNLOAD);
    const script = `#!/bin/sh\n${TIGHT_DISK}\nexec /opt/saguin "$@"\n`;
    if (kind === "package") {
      await unpackPackage(machine, "2");
      machine.write("/usr/bin/saguin", script);
      await machine.run("dpkg --configure saguin");
    } else {
      machine.write(`${DOWNLOAD}/saguin`, script);
      await setUp(machine);
    }
    assert.equal(await machine.run("ls /usr/lib/saguin"), "runtime-new\n");
    await eventually(machine, `saguin --health ${CONFIG}`);
  });
}
