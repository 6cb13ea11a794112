// What the setup makes of disks, links, networks and tools that differ from a plain Debian's.

import assert from "node:assert/strict";
import { CLONE, Machine } from "../../packaging/setup/machine.ts";
import { interruptAt } from "../../packaging/setup/terminal.ts";
import { CONFIG, expectRefusal, setUp } from "./site.ts";

const DROP_IN = "/etc/systemd/system/saguin.service.d/backups.conf";

/** Runs commands that may call the script's functions. */
function withFunctions(machine: Machine, commands: string): Promise<string> {
  return machine.run(
    `for file in "$1"/packaging/setup/*.sh; do [ "\${file##*/}" = main.sh ] || . "$file"; done
    ${commands}`,
    CLONE,
  );
}

Deno.test("a site's backup folder", async (t) => {
  await using machine = await Machine.boot();
  await machine.run("mkdir /mnt/usb /srv; mount -t tmpfs -o mode=755 usb /mnt/usb");
  await setUp(machine, "--backup-dir=/mnt/usb");
  const plug = "/etc/systemd/system/usb.device.d/saguin-backups.conf";
  const settings = () => machine.run(`cat ${CONFIG} ${DROP_IN} ${plug}`);

  await t.step(
    "stays in force if another one fails, which a later run can still take",
    async () => {
      await machine.run(`install -D /dev/null ${plug}`);
      const before = await settings();
      // A share refuses this to root.
      machine.write(
        "/usr/local/bin/chown",
        `#!/bin/sh\n[ "$2" != . ] && exec /usr/bin/chown "$@"\n`,
        0o755,
      );
      const { code, said } = await machine.setup("--backup-dir=/srv/new");
      assert.match(said, /cannot give the backup folder/);
      assert.equal(code, 1);
      assert.equal(await settings(), before);
      await machine.run("rm /usr/local/bin/chown");

      const command = "saguin-setup --backup-dir=/srv/new";
      await interruptAt(machine, command, "SIGKILL", `mv -fT ${CONFIG}.setup-new ${CONFIG} #1`);
      assert.equal(await settings(), before);
      await interruptAt(machine, command, "SIGKILL", `mv -fT ${DROP_IN}.draft ${DROP_IN} #1`);
      assert.match(await setUp(machine), /Backups +\/srv\/new\n/);
      assert.match(machine.read(DROP_IN), /ReadWritePaths="-\/srv\/new"/);
    },
  );

  await t.step("is not followed once it has become a link, but a typed link is", async () => {
    await setUp(machine, "--backup-dir=/mnt/usb/copies");
    await machine.run("mkdir /srv/mine; rm -r /mnt/usb/copies; ln -s /srv/mine /mnt/usb/copies");
    assert.match(await setUp(machine), /copies is a link that others may have made/);
    await expectRefusal(machine, /is a link that others/, "--backup-dir=/mnt/usb/copies");
    await expectRefusal(machine, /is a link that others/, "--secrets-on-fat");
    assert.equal(await machine.run("ls -A /srv/mine"), "");
    await machine.run("mkdir /mnt/usb/volume; ln -s volume /mnt/usb/current");
    const report = await setUp(machine, "--backup-dir=/mnt/usb/current/copies");
    assert.match(report, /Backups +\/mnt\/usb\/volume\/copies\n/);
  });

  await t.step("and the data are said to be in an overlay at every run", async () => {
    await machine.run(
      `systemctl stop saguin
      for folder in /mnt/usb /var/lib; do
        layers=$(mktemp -d); mkdir $layers/upper $layers/work
        mount -t overlay -o lowerdir=$folder,upperdir=$layers/upper,workdir=$layers/work overlayroot $folder
      done`,
    );
    const report = await setUp(machine);
    for (const what of ["data in /var/lib/saguin", "backups in /mnt/usb/volume/copies"]) {
      assert.match(report, new RegExp(`${what} are in memory.* reboot.\nAn overlay`));
    }
  });
});

Deno.test("the setup's functions on an unusual machine", async (t) => {
  await using machine = await Machine.boot();

  await t.step("only the links of root and of the user of sudo are followed", async () => {
    await machine.run(`mkdir -p /srv/real; cd /srv; ln -s ../srv/real own; ln -s /srv/theirs via
      ln -s real theirs; chown -h nobody theirs; ln -s loop loop`);
    const follow = (path, before = "") =>
      withFunctions(machine, `${before} follow_own_links ${path} || echo refused`);
    assert.equal(await follow("/srv//./own/new"), "/srv/real/new\n");
    assert.equal(await follow("/srv/via/new"), "/srv/theirs\nrefused\n");
    assert.equal(await follow("/srv/via/new", "SUDO_UID=65534;"), "/srv/real/new\n");
    assert.equal(await follow("/srv/loop"), "/srv/loop\nrefused\n");
  });

  await t.step("an overlay is in memory only if its upper folder is", async () => {
    await machine.run(`mkdir /mnt/memory /mnt/over; mount -t tmpfs none /mnt/memory; cd /mnt/memory
      mkdir upper work; mount -t overlay -o lowerdir=/srv,upperdir=$PWD/upper,workdir=$PWD/work none /mnt/over`);
    const inMemory = (before = "") =>
      withFunctions(machine, `${before}\nis_in_memory /mnt/over/real && echo yes || echo no`);
    assert.equal(await inMemory(), "yes\n");
    assert.equal(await inMemory("stat() { echo ext2/ext3; }"), "no\n");
    await machine.run("umount -l /mnt/memory");
    assert.equal(await inMemory(), "yes\n");
    const card = `stat() { [ "$3" != %T ] && echo 100000 4096 9000 4000; }`;
    assert.equal(await inMemory(card), "no\n");
  });

  await t.step("the report has the addresses that devices reach", async () => {
    await machine.run(`n=0; ip route add default via 192.0.2.1
      for each in docker0=172.17.0.1/16 br-0123456789ab=172.18.0.1/16 br-lan=10.1.0.1/20 \\
        wlan0=10.2.0.1/24 eth1=172.19.0.1/16 wg0=10.3.0.1/32; do
        n=$((n + 1)); ip link add \${each%=*} type veth peer name far$n
        ip address add \${each#*=} dev \${each%=*}; ip link set \${each%=*} up
      done`);
    const report = await withFunctions(
      machine,
      "WORK=/root; echo MQTT plain 1 >/root/listeners; report_addresses",
    );
    assert.deepEqual(
      report.match(/\S+(?=:1)/g),
      ["gateway", "192.0.2.7", "10.1.0.1", "10.2.0.1", "10.3.0.1", "172.19.0.1"],
    );
  });

  await t.step("BusyBox's tools are refused with the name of what is missing", async () => {
    for (const tool of ["realpath", "cat", "sort"]) {
      await machine.run(`ln -s "$(command -v busybox)" /usr/local/bin/${tool}`);
      await expectRefusal(machine, /^saguin-setup: .*\nInstall coreutils/, "--backup-dir=/srv");
      await machine.run(`rm /usr/local/bin/${tool}`);
    }
  });

  await t.step("the new executable is checked where SELinux lets a service run it", async () => {
    machine.write("/home/pi/down load/saguin", '#!/bin/sh\necho "$0" >&2; exit 1\n');
    assert.match((await machine.setup()).said, /^\/usr\/libexec\/\S+\/saguin$/m);
  });
});
