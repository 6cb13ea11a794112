/**
 * What dpkg and the package's scripts do with a site's configuration. dpkg has no input here, so it
 * fails if it asks a question.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import { put } from "../../../packaging/beside.ts";
import { output } from "../../../packaging/command.ts";
import { debianFileName } from "../../../packaging/debian_version.ts";
import { VERSION } from "../../../src/version.ts";
import { hasHistory } from "../../support/releases.ts";
import { executable, temporaryPlace } from "../../support/broker_process.ts";
import { ARCHITECTURE, Debian } from "./support/debian.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const PACKAGE = `${ROOT}dist/${debianFileName(VERSION, ARCHITECTURE)}`;
const TEMPLATE = Deno.readTextFileSync(`${ROOT}packaging/saguin.yaml`);
const FILE = "/etc/saguin/saguin.yaml";
const EDIT = `echo '# edited' >>${FILE}; chown saguin: ${FILE}; chmod 600 ${FILE}`;
/** 0.7.0 is the last release in which the file is a conffile. */
const RELEASE_0_7_0 = "b0ecd1d1";

const { directory } = temporaryPlace();
Deno.test.afterAll(() => Deno.removeSync(directory, { recursive: true }));

/** Lets 0.7.0 pack its own files and scripts. Only the executable is today's, which spares a build. */
async function releasedPackage(): Promise<string> {
  await output("git", ["-C", ROOT, "archive", `--output=${directory}/source.tar`, RELEASE_0_7_0]);
  await output("tar", ["-xf", `${directory}/source.tar`, "-C", directory]);
  const built = {
    "saguin": executable(),
    "saguin.service": `${directory}/packaging/systemd/saguin.service`,
    "saguin.yaml": `${directory}/packaging/saguin.yaml`,
    "THIRD-PARTY-NOTICES.txt": `${directory}/LICENSE`,
  };
  for (const [name, path] of Object.entries(built)) {
    put(`${directory}/built/${name}`, Deno.readFileSync(path), 0o644);
  }
  const { packageOf } = await import(pathToFileURL(`${directory}/packaging/deb.ts`).href);
  const target = { name: "released", debian: ARCHITECTURE };
  return await packageOf(target, `${directory}/built`, directory, { writtenAt: 1_798_761_600 });
}

const RELEASED = hasHistory() ? await releasedPackage() : undefined;
const WITH_RELEASE = { ignore: RELEASED === undefined };

/** Runs dpkg on a package of this machine, and returns all that it printed. */
function dpkg(debian: Debian, flags: string, path: string): Promise<string> {
  Deno.copyFileSync(path, debian.path("/tmp/package.deb"));
  return debian.run("sh", "-c", `dpkg ${flags} /tmp/package.deb </dev/null 2>&1`);
}

async function install(debian: Debian, path = PACKAGE): Promise<void> {
  assert.doesNotMatch(await dpkg(debian, "--install", path), /warning(?!: downgrading)/);
  assert.equal(await debian.run("dpkg", "--audit"), "");
}

/** Describes everything in the folder, so that a file which was written again differs too. */
function filesOf(debian: Debian): Promise<string> {
  const described = ["-printf", "%p %u %g %m %i %T@ %l\n", "-type", "f", "-exec", "cat", "{}", ";"];
  return debian.run("find", "/etc/saguin", "-mindepth", "1", ...described);
}

async function expectTemplate(debian: Debian): Promise<void> {
  assert.equal(debian.read(FILE), TEMPLATE);
  assert.equal(await debian.run("ls", "-A", "/etc/saguin"), "saguin.yaml\n");
  assert.equal(
    await debian.run("stat", "-c", "%U %G %a", "/etc/saguin", FILE),
    "root saguin 2755\nroot root 644\n",
  );
}

async function purge(debian: Debian): Promise<void> {
  assert.doesNotMatch(await debian.run("sh", "-c", "dpkg --purge saguin 2>&1"), /warning/);
  assert.equal(existsSync(debian.path("/etc/saguin")), false);
}

Deno.test("a new installation has the safe defaults, and its file stays until a purge", async () => {
  await using debian = await Debian.unpack();
  await install(debian);
  await expectTemplate(debian);
  assert.doesNotMatch(debian.read(FILE), /^defaults:/m);
  assert.match(
    await debian.run("saguin", "--check-config", FILE, "--output"),
    /store_after: "?50ms/,
  );

  await debian.run("sh", "-ec", `cp ${FILE} ${FILE}~; ${EDIT}`);
  const before = await filesOf(debian);
  await debian.run("dpkg", "--remove", "saguin");
  assert.equal(await filesOf(debian), before);
  await install(debian);
  assert.equal(await filesOf(debian), before);

  await purge(debian);
  await install(debian);
  await expectTemplate(debian);
  await debian.run("touch", "/etc/saguin/users.passwd");
  await debian.run("dpkg", "--purge", "saguin");
  assert.equal(await debian.run("ls", "-A", "/etc/saguin"), "users.passwd\n");
});

for (const [state, change] of [["unedited", ":"], ["edited", EDIT], ["deleted", `rm ${FILE}`]]) {
  for (const release of ["an installed", "a removed"]) {
    Deno.test(`the ${state} file of ${release} 0.7.0 stays as it is`, WITH_RELEASE, async () => {
      await using debian = await Debian.unpack();
      await install(debian, RELEASED);
      assert.doesNotMatch(debian.read(FILE), /^defaults:/m);
      await debian.run("sh", "-ec", change);
      const before = await filesOf(debian);
      if (release === "a removed") await debian.run("dpkg", "--remove", "saguin");
      await install(debian);
      assert.equal(await filesOf(debian), before, "after the upgrade");
      // dpkg now knows the file as an obsolete conffile.
      if (release === "a removed") await debian.run("dpkg", "--remove", "saguin");
      await install(debian);
      assert.equal(await filesOf(debian), before, "after the next upgrade");
      await purge(debian);
    });
  }
}

Deno.test("a first installation keeps a file or a link that is there already", async () => {
  await using debian = await Debian.unpack();
  for (const place of [`echo '# mine' >${FILE}`, `ln -s /mnt/unmounted.yaml ${FILE}`]) {
    await debian.run("sh", "-ec", `mkdir /etc/saguin; ${place}`);
    const before = await filesOf(debian);
    await install(debian);
    assert.equal(await filesOf(debian), before);
    await purge(debian);
  }
});

Deno.test("an installation that failed on a full disk copies the whole file at the next attempt", async () => {
  await using debian = await Debian.unpack();
  await dpkg(debian, "--unpack", PACKAGE);
  const folder = debian.path("/etc/saguin");
  await output("mount", ["-t", "tmpfs", "-o", "size=64k,mode=755", "tmpfs", folder]);
  try {
    Deno.writeFileSync(`${folder}/ballast`, new Uint8Array(64 * 1024));
    await assert.rejects(debian.run("dpkg", "--configure", "saguin"), /No space left on device/);
    Deno.removeSync(`${folder}/ballast`);
    await debian.run("dpkg", "--configure", "saguin");
    await expectTemplate(debian);
  } finally {
    await output("umount", [folder]);
  }
});

Deno.test("a site is new if 0.7.0 was unpacked but never configured", WITH_RELEASE, async () => {
  await using debian = await Debian.unpack();
  await dpkg(debian, "--unpack", RELEASED);
  await install(debian);
  await expectTemplate(debian);
});
