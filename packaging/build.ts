/**
 * Implements `make build`. For each target it builds one executable file that needs no
 * installation, and the archive to publish. The output is in dist/:
 *
 *     saguin-<version>-<target>/          saguin, saguin-setup, the notices, files listed in beside.ts
 *     saguin-<version>-<target>.tar.gz    the same as an archive
 *     oci/                                build context of the container image
 *     checksums.txt                       SHA-256 of every download
 *
 *     deno run -A packaging/build.ts [--targets linux-x86_64,linux-arm64] [--kind compiled|portable] [--release]
 *
 * Without --kind, a target is built with `deno compile` if its base binary (denort) is available
 * locally. Otherwise it becomes a portable single file (rfcs/0008-one-file.md). `--kind compiled`
 * lets Deno download the base binary.
 *
 * With --release, a portable file for Linux must get its C library, and the source of that is written
 * to saguin-<version>-libc-source.tar.gz.
 */
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { gzipSync } from "node:zlib";
import { type BuildKind, VERSION } from "../src/version.ts";
import { filesBelow, filesBeside, put } from "./beside.ts";
import { type CLibrary, cLibraryOf, sourceArchive } from "./c_library.ts";
import { writeChecksums } from "./checksums.ts";
import { output } from "./command.ts";
import { compile, runFlags } from "./compile.ts";
import { containerfileOn } from "./containerfile.ts";
import { compileLauncher, shellLauncher } from "./launchers.ts";
import { thirdPartyNotices } from "./notices.ts";
import { bundle, type Program, removeTree } from "./program.ts";
import { type Revision, revisionOf } from "./revision.ts";
import { compileBase, requirePinnedRuntime, runtimeOf } from "./runtimes.ts";
import { requireLargePagesFit } from "./segments.ts";
import { setupScript } from "./setup_script.ts";
import { shellFile, singleFile } from "./single_file.ts";
import { tar } from "./tar.ts";
import { hostTarget, type Target, targetsNamed } from "./targets.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url)).replace(/\/$/, "");
const DIST = `${ROOT}/dist`;
const WORK = `${DIST}/.work`;
const RUNTIMES = `${ROOT}/.packaging/runtimes`;
const LIBRARIES = `${ROOT}/.packaging/libc`;
const EXECUTABLE_MODE = 0o755;
const FILE_MODE = 0o644;

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      targets: { type: "string" },
      kind: { type: "string" },
      release: { type: "boolean", default: false },
    },
  });
  const targets = targetsNamed(values.targets);
  const forced = readKind(values.kind);
  requirePinnedRuntime();
  const revision = await revisionOf(ROOT);
  Deno.mkdirSync(WORK, { recursive: true });
  const buildFolder = await folderBuilder(WORK, revision);
  const sources = new Set<string>();

  for (const target of targets) {
    const base = forced === "portable" ? undefined : await compileBase(target);
    const kind = forced ?? (base === undefined ? "portable" : "compiled");
    const library = kind === "portable" ? await libraryFor(target, values.release) : undefined;
    library?.sources.forEach((source) => sources.add(source));
    const directory = `${DIST}/saguin-${VERSION}-${target.name}`;
    const executable = `${directory}/saguin`;
    removeTree(directory);
    try {
      await buildFolder(directory, { target, kind, denortBin: base?.denortBin, library });
      await compareVersion(target, executable, kind, revision);
    } catch (error) {
      // Remove the partial output, so that it is not mistaken for a finished build.
      removeTree(directory);
      throw error;
    }
    if (target.debian !== undefined) layOutImage(target.debian, executable);
    const archive = writeArchive(directory, revision);
    const size = (path: string) => `${(Deno.statSync(path).size / 1e6).toFixed(1)} MB`;
    console.log(`${target.name}: ${kind}, ${size(executable)}, archive ${size(archive)}`);
  }
  const name = `saguin-${VERSION}-libc-source`;
  // That of an earlier build may be of other versions.
  removeTree(`${DIST}/${name}.tar.gz`);
  if (values.release && sources.size > 0) {
    const archive = await sourceArchive([...sources], `${WORK}/${name}`, revision.writtenAt);
    Deno.writeFileSync(`${DIST}/${name}.tar.gz`, archive);
  }
  removeTree(WORK);
  writeChecksums(DIST, VERSION);
}

interface Build {
  readonly target: Target;
  readonly kind: "compiled" | "portable";
  /** The base binary of a compiled file. */
  readonly denortBin?: string;
  /** The C library of a portable file. */
  readonly library?: CLibrary;
}

/**
 * Returns a function that fills a directory with the executable and the files that ship with it, and
 * returns the program inside. The program stays in `work`, where the next target may reuse it.
 */
export async function folderBuilder(
  work: string,
  revision: Revision,
): Promise<(directory: string, build: Build) => Promise<Program>> {
  const flags = runFlags(ROOT);
  const commonNotices = await thirdPartyNotices(ROOT);
  let last: { kind: BuildKind; notices: string; program: Program } | undefined;
  return async (directory, { target, kind, denortBin, library }) => {
    const notices = commonNotices + (library?.notices ?? "");
    if (last?.kind !== kind || last.notices !== notices) {
      last = { kind, notices, program: await bundle(ROOT, work, kind, revision.text, notices) };
    }
    const { program } = last;
    Deno.mkdirSync(directory, { recursive: true });
    const executable = `${directory}/saguin`;
    if (kind === "compiled") await compile(target, program, flags, executable, denortBin);
    else Deno.writeFileSync(executable, await pack(target, program, flags, work, library));
    requireLargePagesFit(target, Deno.readFileSync(executable));
    Deno.chmodSync(executable, EXECUTABLE_MODE);
    writeBeside(directory, target, notices, revision);
    return program;
  };
}

function readKind(given: string | undefined): "compiled" | "portable" | undefined {
  if (given === undefined || given === "") return undefined;
  if (given === "compiled" || given === "portable") return given;
  throw new Error(`--kind "${given}" is neither compiled nor portable`);
}

async function libraryFor(target: Target, required: boolean): Promise<CLibrary | undefined> {
  if (target.debian === undefined) return undefined;
  const store = `${LIBRARIES}/${target.name}`;
  // A release has the distribution's latest fixes.
  if (required) removeTree(store);
  try {
    return await cLibraryOf(target, store);
  } catch (cause) {
    const fault = `cannot get the C library for ${target.name}: ${(cause as Error).message}`;
    if (required) throw new Error(`${fault}\nA release needs it.`, { cause });
    console.error(`build: ${fault}\nThe file will run only on machines with glibc 2.27 or newer.`);
    return undefined;
  }
}

async function pack(
  target: Target,
  program: Program,
  flags: readonly string[],
  work: string,
  library: CLibrary | undefined,
): Promise<Uint8Array> {
  const runtime = { ...await runtimeOf(target, RUNTIMES), libraries: library?.files };
  requireLargePagesFit(target, runtime.bytes);
  return target.compilers.length > 0
    ? singleFile(await compileLauncher(ROOT, work, target), runtime, program, flags)
    : shellFile(shellLauncher(ROOT), runtime, program, flags);
}

/**
 * Checks that `--version` reports the expected build. Targets that cannot run on this machine are
 * skipped.
 */
async function compareVersion(
  target: Target,
  executable: string,
  kind: BuildKind,
  revision: Revision,
): Promise<void> {
  if (target !== hostTarget()) return;
  const cache = `${WORK}/cache`;
  Deno.mkdirSync(cache, { recursive: true });
  const says = await output(executable, ["--version"], { env: { SAGUIN_CACHE: cache } });
  removeTree(cache);
  if (!says.startsWith(`saguin ${VERSION} (${revision.text}, ${kind}, `)) {
    throw new Error(`${executable} --version says: ${says}`);
  }
}

function writeBeside(directory: string, target: Target, notices: string, revision: Revision): void {
  for (const { name, path } of filesBeside(ROOT, target.os)) {
    put(`${directory}/${name}`, Deno.readFileSync(`${ROOT}/${path}`), FILE_MODE);
  }
  Deno.writeTextFileSync(`${directory}/THIRD-PARTY-NOTICES.txt`, notices);
  if (target.os === "linux") {
    const script = new TextEncoder().encode(setupScript(revision.writtenAt));
    put(`${directory}/saguin-setup`, script, EXECUTABLE_MODE);
  }
}

/**
 * Prepares the build context of packaging/oci/Containerfile, with one directory for each
 * architecture.
 */
function layOutImage(architecture: string, executable: string): void {
  const context = `${DIST}/oci`;
  removeTree(`${context}/${architecture}`);
  Deno.mkdirSync(`${context}/${architecture}`, { recursive: true });
  Deno.linkSync(executable, `${context}/${architecture}/saguin`);
  Deno.writeTextFileSync(`${context}/Containerfile`, containerfileOn(Deno.build.arch));
  Deno.copyFileSync(`${ROOT}/packaging/cgroup.sh`, `${context}/cgroup.sh`);
  Deno.copyFileSync(`${ROOT}/packaging/oci/saguin.yaml`, `${context}/saguin.yaml`);
}

/**
 * Packs the directory into a .tar.gz next to it and returns its path. The same sources give the
 * same bytes.
 */
function writeArchive(directory: string, { writtenAt }: Revision): string {
  const path = `${directory}.tar.gz`;
  const name = directory.slice(directory.lastIndexOf("/") + 1);
  const entries = filesBelow(directory, ".").sort().map((file) => ({
    path: `${name}/${file}`,
    mode: file === "saguin" || file === "saguin-setup" ? EXECUTABLE_MODE : FILE_MODE,
    bytes: Deno.readFileSync(`${directory}/${file}`),
  }));
  Deno.writeFileSync(path, gzipSync(tar(entries, writtenAt), { level: 4 }));
  return path;
}

if (import.meta.main) {
  try {
    await main();
  } catch (error) {
    console.error(`build: ${error instanceof Error ? error.message : String(error)}`);
    Deno.exit(1);
  }
}
