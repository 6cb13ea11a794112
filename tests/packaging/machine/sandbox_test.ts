import assert from "node:assert/strict";
import { Gateway, quoted, stepsOf } from "./gateway.ts";

Deno.test("the setup's checks and backup folders work in the unit's sandbox", async (t) => {
  await using gateway = new Gateway("archive");
  const step = stepsOf(t);
  const folderIn = (report) => /^ +Backups +(.*)/m.exec(report)[1];
  const mountAnew = async (mkfs, folder) => {
    await gateway.run(
      `: >/etc/fstab; systemctl daemon-reload; umount -A /dev/sda; wipefs -aq /dev/sda
      ${mkfs} -L BACKUP /dev/sda; udevadm trigger --settle /dev/sda`,
    );
    await gateway.mountDisk(folder);
  };

  await step("the default folder is on the card", async () => {
    await gateway.begin("vfat");
    assert.match(await gateway.setup(), /do not survive it/);
    await gateway.writeAsService("/var/backups/saguin");
  });

  await step("a second run and a failed check leave the broker running", async () => {
    const pid = await gateway.healthy();
    await gateway.setup();
    // Only the sandbox keeps the service out of this folder.
    await gateway.run(`install -d -o saguin /srv/data; cp /etc/saguin/saguin.yaml .
      sed -i 's|file_path: /var/lib/saguin|file_path: /srv/data|' /etc/saguin/saguin.yaml`);
    await assert.rejects(gateway.setup("--check"), /\/srv\/data[^]*would not start/);
    await gateway.run("cp saguin.yaml /etc/saguin; test -e /run/saguin/ready");
    assert.equal(await gateway.healthy(), pid);
  });

  await step("a folder below /home opens, and the rest stays hidden", async () => {
    const name = `Zoë's "copies": 100%n`;
    await gateway.type("chmod o+x .; mkdir -m 777 other");
    await gateway.setup(`--backup-dir ${quoted(name)}`);
    await gateway.writeAsService(`/home/pi/${name}`);
    await assert.rejects(gateway.writeAsService("/home/pi/other"), /No such file/);
  });

  await step(
    "a desktop's FAT stick gets backups after the pasted line, and no secrets",
    async () => {
      await gateway.run("install -d -m 750 -g pi /media/pi");
      await gateway.mountDisk("/media/pi/MY STICK", "uid=pi");
      const report = await gateway.setup("--backup-dir '/media/pi/MY STICK'");
      assert.match(report, /only the database[^]*4 GiB[^]*NO BACKUP IS MADE YET/);
      await gateway.pasteFstabLine(report);
      await gateway.backupIn(folderIn(report));
      const others = await gateway.run(`cd ${folderIn(report)}; find -type f ! -name 'disk-*.db*'`);
      assert.equal(others, "./ca/ca.pem");
    },
  );

  for (const [type, mkfs] of [["exFAT", "mkfs.exfat"], ["NTFS", "mkfs.ntfs -QF"]]) {
    await step(`${type} gets the secrets after the flag, but not the CA's key`, async () => {
      await mountAnew(mkfs, `/mnt/${type}`);
      const report = await gateway.setup(`--backup-dir /mnt/${type} --secrets-on-fat`);
      assert.doesNotMatch(report, /4 GiB/);
      await gateway.pasteFstabLine(report);
      const files = (await gateway.backupIn(folderIn(report))).replace(/db$/, "files");
      assert.match(await gateway.run(`cat ${files}/manifest.json`), /users\.passwd/);
      assert.equal(await gateway.run(`ls /mnt/${type}/saguin/ca`), "ca.pem");
      await assert.rejects(gateway.type(`ls ${files}`), /Permission denied/);
    });
  }

  await step("the service lets go of an unmounted disk, whose path has a space", async () => {
    await mountAnew("mkfs.ext4 -q", "/mnt/my disk-1");
    await gateway.pasteFstabLine(await gateway.setup("--backup-dir '/mnt/my disk-1'"));
    await gateway.until("umount /dev/sda");
    assert.equal(await gateway.run("ls /proc/fs/ext4"), "vda");
    await gateway.pull();
    await gateway.until("test ! -e /dev/disk/by-label/BACKUP");
    await gateway.plug(gateway.usbDisk);
    await gateway.until("mountpoint '/mnt/my disk-1'");
    await gateway.writeAsService("/mnt/my disk-1/saguin");
  });
});
