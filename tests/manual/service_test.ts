/** The folders that service-folders.md gives the service, as far as systemd's tools judge them without a boot. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { PublicFolder } from "../packaging/installed.ts";
import { typed } from "../support/shell_broker.ts";
import { example, examples, ROOT } from "./pages.ts";

const PAGE = "rfcs/manual/service-folders.md";
const FSTAB_GENERATOR = "/lib/systemd/system-generators/systemd-fstab-generator";
const WITH_SYSTEMD = { ignore: !existsSync(FSTAB_GENERATOR) };
const UNITS = [
  Deno.readTextFileSync(`${ROOT}packaging/systemd/saguin.service`),
  example("rfcs/manual/reference/by-hand.md", "Run the executable as a systemd service", "ini"),
];

/** Returns the last value of a key, which is the one that counts for most keys. */
function setting(unit: string, key: string): string | undefined {
  return [...unit.matchAll(new RegExp(`^${key}=(.*)`, "gm"))].at(-1)?.[1];
}

async function succeeds(script: string, cwd: string): Promise<string> {
  const { code, output } = await typed('sh -ec "$SCRIPT"', { cwd, env: { SCRIPT: script } });
  assert.equal(code, 0, output);
  return output;
}

Deno.test(
  "the service needs the manual's USB disk, and the boot does not",
  WITH_SYSTEMD,
  async () => {
    using folder = new PublicFolder();
    const steps = example(PAGE, "Data on a USB disk", "sh")
      .replaceAll(/^sudo systemctl .*|sudo /gm, "")
      .replace(/^(mv|touch|mkdir) .*|tee .*/gm, (command) => command.replaceAll(" /", " ./"));
    await succeeds(
      `mkdir -p etc mnt/usb var/lib/saguin units; touch var/lib/saguin/saguin.db\n${steps}` +
        `SYSTEMD_FSTAB=$PWD/etc/fstab ${FSTAB_GENERATOR} $PWD/units $PWD/units $PWD/units`,
      folder.path,
    );
    const mount = Deno.readTextFileSync(`${folder.path}/units/var-lib-saguin.mount`);
    assert.ok(existsSync(`${folder.path}${setting(mount, "What")}/saguin.db`));
    assert.match(setting(mount, "Options")!, /\bbind\b/);
    assert.equal(setting(mount, "Requires"), "mnt-usb.mount");
    // In the place of a disk that fstab does not list, systemd can still mount an empty folder.
    const dropIn = Deno.readTextFileSync(
      `${folder.path}/etc/systemd/system/saguin.service.d/usb.conf`,
    );
    const onDisk = setting(dropIn, "AssertPathExists")!
      .replace(setting(mount, "Where")!, setting(mount, "What")!);
    assert.ok(onDisk.startsWith("/mnt/usb/") && existsSync(folder.path + onDisk));
    assert.ok(existsSync(`${folder.path}/units/local-fs.target.wants/var-lib-saguin.mount`));
    assert.ok(!existsSync(`${folder.path}/units/local-fs.target.requires/var-lib-saguin.mount`));
    for (const unit of UNITS) {
      assert.equal(
        setting(unit, "RequiresMountsFor"),
        setting(mount, "Where"),
      );
    }
  },
);

Deno.test("each drop-in of the manual opens its folder in both units", WITH_SYSTEMD, async () => {
  using folder = new PublicFolder();
  const dropIns = examples(PAGE).filter(({ heading }) =>
    heading === "Other folders and USB disks for the service"
  );
  const paths = dropIns.map(({ text }) => setting(text, "RequiresMountsFor")!);
  assert.deepEqual(paths.map((path) => path.split("/")[1]), ["mnt", "home"]);
  for (const [i, { text }] of dropIns.entries()) {
    for (const unit of UNITS.map((unit) => `${unit}\n${text}`)) {
      // Of the values of ProtectHome= that hide other folders, only tmpfs lets a mount lie below.
      const isInHome = paths[i].startsWith("/home/");
      assert.equal(setting(unit, isInHome ? "BindPaths" : "ReadWritePaths"), paths[i]);
      if (isInHome) assert.equal(setting(unit, "ProtectHome"), "tmpfs");
      const runnable = unit.replace(/(?<=^ExecStart=)\S+/m, "/bin/true");
      Deno.writeTextFileSync(`${folder.path}/saguin.service`, runnable);
      const said = await succeeds("systemd-analyze verify ./saguin.service", folder.path);
      assert.doesNotMatch(said, /saguin\.service/);
    }
  }
});

Deno.test(
  "a purge empties a data folder that is a mount point",
  { ignore: Deno.uid() !== 0 },
  async () => {
    using folder = new PublicFolder();
    const postrm = Deno.readTextFileSync(`${ROOT}packaging/debian/postrm`)
      .replaceAll(/ (?=\/(var|etc|run)\/)/g, " .").replaceAll("deb-systemd-helper", "true");
    Deno.writeTextFileSync(`${folder.path}/postrm`, postrm);
    const left = await succeeds(
      `mkdir -p disk/backups var/lib/saguin; touch disk/saguin.db
    unshare --mount sh -ec 'mount --bind disk var/lib/saguin; sh postrm purge'
    sh postrm purge; find disk var/lib -mindepth 1`,
      folder.path,
    );
    assert.equal(left, "");
  },
);
