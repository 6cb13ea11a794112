import assert from "node:assert/strict";
import { DOWNLOAD, Machine } from "../../packaging/setup/machine.ts";
import {
  CONFIG,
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

Deno.test("the package's upgrade stops its broker only to restart it", async () => {
  await using machine = await Machine.boot();
  await installPackage(machine);
  const pid = () => machine.run("systemctl show -p MainPID --value saguin");
  const old = await pid();
  const unpack = (version) =>
    machine.run(
      `mkdir /root/tree; cd /root/tree; mkdir DEBIAN
      dpkg -L saguin | tail -n +2 | tar -cf - --no-recursion -T - 2>/dev/null | tar -xf -
      for name in postinst prerm postrm; do cp /var/lib/dpkg/info/saguin.$name DEBIAN/$name; done
      dpkg -s saguin | sed "/^Status/d; s/^Version.*/Version: $1/" >DEBIAN/control
      dpkg-deb -Znone --build . ../next.deb; cd ..; rm -r tree; dpkg --unpack next.deb`,
      version,
    );
  const unpacked = "/usr/lib/saguin/program-0123456789abcdef";
  await machine.run(`mkdir -p ${unpacked}`);

  await unpack("2");
  assert.equal(await pid(), old);
  await machine.run(`test -d ${unpacked}`);
  await machine.run("dpkg --configure saguin");
  await machine.run(`test ! -e ${unpacked}`);
  await eventually(machine, `saguin --health ${CONFIG}`);
  assert.notEqual(await pid(), old);

  // The script of an older package only starts the service.
  await unpack("1");
  assert.equal(await pid(), "0\n");
});
