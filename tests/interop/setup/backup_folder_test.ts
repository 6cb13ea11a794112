// The script's functions for the backup folder, without a broker. tests/packaging/machine/ has real disks.

import assert from "node:assert/strict";
import { CLONE, Machine } from "../../packaging/setup/machine.ts";

const BACKUP = "disk-000001-20260101T000000Z.db";
const STEPS = `set -u
  for file in "$1"/packaging/setup/*.sh; do [ "\${file##*/}" = main.sh ] || . "$file"; done
  define_paths
  WORK=$(mktemp -d) SITE=new FROM= SECRETS_ON_FAT=no NEW_BACKUP_FOLDER=yes BACKUP_DIR=$2
  eval "$3"
  plan_backup_folder
  make_backup_folder
  copy_ca_to_backups
  say "$BACKUP_DIR"
  cat "$WORK/notes"`;

Deno.test("the setup gives the service a backup folder of its own", async (t) => {
  await using machine = await Machine.boot();
  await machine.run(`useradd --system --user-group saguin
    mkdir -p /etc/saguin /mnt/usb /mnt/locked /mnt/empty /srv /disk
    echo certificate >/etc/saguin/ca.pem; echo key >/etc/saguin/ca.key
    mount -t tmpfs -o mode=755 usb /mnt/usb; mount -t tmpfs -o ro locked /mnt/locked
    ln -s /var/lib/saguin /data; echo 'LABEL=away /disk ext4 nofail' >/etc/fstab`);
  const prepare = (folder, given = "") => machine.run(STEPS, CLONE, folder, given);
  const chosen = async (folder, given = "") => (await prepare(folder, given)).split("\n")[0];
  const owners = async (...paths) =>
    (await machine.run(`stat -c '%U %a' "$@"`, ...paths)).trim().split("\n");

  await t.step("it refuses a place that would lose the backups, before any change", async () => {
    for (
      const [folder, reason] of [
        ["/srv/../tmp/copies", /do not last/],
        ["/data/copies", /broker's own folder/],
        ["/var/lib", /broker's own folder/],
        ["/disk/copies", /names for \/disk is not mounted/],
        ["/mnt/empty", /no disk is mounted/],
        ["/mnt/locked", /read-only/],
        ["/home/pi/copies", /may not enter \/home\/pi /],
        ["/etc/fstab/copies", /is not a folder/],
        ["/srv/two\nlines", /control character/],
      ]
    ) {
      const { code, said } = await machine.attempt(STEPS, CLONE, folder, "");
      assert.match(said, reason);
      assert.equal(code, 1);
    }
    assert.equal(
      await machine.run("find /etc/systemd/system /srv /disk /mnt/empty -mindepth 1"),
      "",
    );
  });

  await t.step("a user's folder keeps its owner, and a repeated run chooses the same", async () => {
    assert.match(await prepare("/srv"), /^\/srv\/saguin\n[^]*do not survive/);
    assert.equal(await chosen("/srv"), "/srv/saguin");
    assert.deepEqual(
      await owners("/srv", "/srv/saguin", "/srv/saguin/ca", "/srv/saguin/ca/ca.key"),
      ["root 755", "saguin 750", "root 700", "root 600"],
    );
  });

  await t.step(
    "the drop-in opens a disk's mount point, and the report checks its line in fstab",
    async () => {
      assert.match(await prepare("/mnt/usb"), /^\/mnt\/usb\/saguin\n[^]*is not in \/etc\/fstab/);
      assert.match(
        machine.read("/etc/systemd/system/saguin.service.d/backups.conf"),
        /^ReadWritePaths="-\/mnt\/usb"$/m,
      );
      machine.write("/etc/fstab", "usb /mnt/usb tmpfs defaults\n");
      assert.match(await prepare("/mnt/usb"), /Add the option nofail/);
    },
  );

  await t.step("only the site that made the backups in a folder goes on with it", async () => {
    machine.write(`/mnt/usb/saguin/${BACKUP}`, "");
    const ours = `SITE=ours BACKUP_FILES=yes; say "backup_dir /mnt/usb/saguin" >"$WORK/site"`;
    assert.equal(await chosen("/mnt/usb", ours), "/mnt/usb/saguin");
    assert.equal(await chosen("/mnt/usb"), "/mnt/usb/saguin-2");
    machine.write(`/mnt/usb/saguin-2/${BACKUP}`, "");
    assert.equal(await chosen("/mnt/usb/saguin-2"), "/mnt/usb/saguin-3");
  });

  await t.step("a site that comes back from a read-only disk gets the default folder", async () => {
    const from = `FROM=/mnt/locked; say "backup_dir $FROM" >"$WORK/from"`;
    assert.match(await prepare("/mnt/locked", from), /^\/var\/backups\/saguin\n[^]*read-only/);
    await assert.rejects(prepare("/mnt/empty", from), /no disk is mounted/);
  });

  await t.step("the CA's copy follows no link, and replaces no other CA", async () => {
    await prepare("/srv/copies");
    await machine.run("echo new | tee /etc/saguin/ca.pem >/etc/saguin/ca.key");
    await prepare("/srv/copies");
    assert.equal(machine.read("/srv/copies/ca-earlier/ca.key"), "key\n");
    await machine.run(
      "mkdir -m 700 /elsewhere; rm -r /srv/copies/ca; ln -s /elsewhere /srv/copies/ca",
    );
    await prepare("/srv/copies");
    assert.equal(await machine.run("ls /elsewhere; cat /srv/copies/ca/ca.key"), "new\n");
  });
});
