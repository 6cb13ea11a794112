/**
 * Implements `make deb`. It builds a Debian package for every Linux target that `make build` has
 * put in dist/.
 *
 *     deno run -A packaging/deb.ts [--targets linux-x86_64]
 */
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { gzipSync } from "node:zlib";
import { VERSION } from "../src/version.ts";
import { documents, filesBelow, put } from "./beside.ts";
import { writeChecksums } from "./checksums.ts";
import { output } from "./command.ts";
import { debianFileName, debianVersion } from "./debian_version.ts";
import { manualPage, setupManualPage } from "./manual_page.ts";
import { removeTree } from "./program.ts";
import { type Revision, revisionOf } from "./revision.ts";
import { setupScript } from "./setup_script.ts";
import { type Target, targetsNamed } from "./targets.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url)).replace(/\/$/, "");
const DIST = `${ROOT}/dist`;
const SCRIPTS = ["preinst", "postinst", "prerm", "postrm"];

const DOC = "usr/share/doc/saguin";
/** The files to install: the name in the build directory, the path in the package, and the mode. */
const FILES: readonly (readonly [string, string, number])[] = [
  ["saguin", "usr/bin/saguin", 0o755],
  ["saguin.service", "usr/lib/systemd/system/saguin.service", 0o644],
  ["saguin.yaml", "usr/share/saguin/saguin.yaml", 0o644],
  ["THIRD-PARTY-NOTICES.txt", `${DOC}/THIRD-PARTY-NOTICES.txt`, 0o644],
];

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { targets: { type: "string" } } });
  const targets = targetsNamed(values.targets)
    .filter((target) => target.debian !== undefined && isBuilt(target));
  if (targets.length === 0) throw new Error('nothing is built for Linux: run "make build" first');
  const revision = await revisionOf(ROOT);
  for (const target of targets) console.log(await packageOf(target, built(target), DIST, revision));
  writeChecksums(DIST, VERSION);
}

function built(target: Target): string {
  return `${DIST}/saguin-${VERSION}-${target.name}`;
}

function isBuilt(target: Target): boolean {
  try {
    return Deno.statSync(`${built(target)}/saguin`).isFile;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

/** Returns the texts that a package has beside the built files, keyed by path. */
function debianDocuments(written: Date): Record<string, string> {
  const read = (path: string) => Deno.readTextFileSync(`${ROOT}/${path}`);
  const [, maintainer] = /^Maintainer: (.*)$/m.exec(read("packaging/debian/control"))!;
  return {
    [`${DOC}/NEWS.gz`]: read("CHANGELOG.md"),
    [`${DOC}/changelog.gz`]: `saguin (${debianVersion(VERSION)}) unstable; urgency=medium\n\n` +
      `  * See NEWS.gz.\n\n -- ${maintainer}  ${written.toUTCString().replace("GMT", "+0000")}\n`,
    [`${DOC}/copyright`]: `${
      read("LICENSE")
    }\nWhat is bundled: THIRD-PARTY-NOTICES.txt beside this file.\n`,
    "usr/share/man/man1/saguin.1.gz": manualPage(written),
    "usr/share/man/man8/saguin-setup.8.gz": setupManualPage(written),
    "usr/share/saguin/cgroup.sh": read("packaging/cgroup.sh"),
    "usr/share/lintian/overrides/saguin": read("packaging/debian/lintian-overrides"),
  };
}

/** Packs the files of the directory `source` into a package in `into`. Returns the package's path. */
export async function packageOf(
  target: Target,
  source: string,
  into: string,
  { writtenAt }: Revision,
): Promise<string> {
  const tree = `${into}/.deb-${target.name}`;
  removeTree(tree);
  for (const [from, to, mode] of FILES) {
    put(`${tree}/${to}`, Deno.readFileSync(`${source}/${from}`), mode);
  }
  for (const { name, path } of documents(ROOT)) {
    put(`${tree}/${DOC}/${name}`, Deno.readFileSync(`${ROOT}/${path}`), 0o644);
  }
  for (const [path, text] of Object.entries(debianDocuments(new Date(writtenAt * 1000)))) {
    const bytes = new TextEncoder().encode(text);
    put(`${tree}/${path}`, path.endsWith(".gz") ? gzipSync(bytes, { level: 9 }) : bytes, 0o644);
  }
  put(`${tree}/usr/sbin/saguin-setup`, new TextEncoder().encode(setupScript(writtenAt)), 0o755);
  // The package owns the folder, but not the file that postinst copies into it.
  Deno.mkdirSync(`${tree}/etc/saguin`, { recursive: true, mode: 0o755 });

  const bytes = filesBelow(tree, ".")
    .reduce((sum, path) => sum + Deno.statSync(`${tree}/${path}`).size, 0);
  const control = Deno.readTextFileSync(`${ROOT}/packaging/debian/control`)
    .replace("@VERSION@", debianVersion(VERSION))
    .replace("@ARCHITECTURE@", target.debian!)
    .replace("@INSTALLED_SIZE@", String(Math.ceil(bytes / 1024)));
  put(`${tree}/DEBIAN/control`, new TextEncoder().encode(control), 0o644);
  for (const name of SCRIPTS) {
    put(`${tree}/DEBIAN/${name}`, Deno.readFileSync(`${ROOT}/packaging/debian/${name}`), 0o755);
  }
  const path = `${into}/${debianFileName(VERSION, target.debian!)}`;
  // Use gzip. The contents barely compress any further, so a slower method is not worth the time.
  await output("dpkg-deb", ["--root-owner-group", "-Zgzip", "--build", tree, path], {
    env: { SOURCE_DATE_EPOCH: String(writtenAt) },
  });
  removeTree(tree);
  return path;
}

if (import.meta.main) {
  try {
    await main();
  } catch (error) {
    console.error(`deb: ${error instanceof Error ? error.message : String(error)}`);
    Deno.exit(1);
  }
}
