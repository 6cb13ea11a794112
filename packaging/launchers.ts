/**
 * Builds the launcher: the small program at the start of a portable single file that unpacks and
 * runs the rest.
 */
import { onPath, output } from "./command.ts";
import type { Target } from "./targets.ts";

/** Compiler flags for a reproducible, position-dependent executable without a C library. */
const FLAGS = [
  "-std=c11",
  "-O2",
  "-Wall",
  "-Wextra",
  "-Wconversion",
  "-Werror",
  "-ffreestanding",
  // Without this flag, GCC would turn the loops in memcpy and memset into calls to themselves.
  "-fno-tree-loop-distribute-patterns",
  "-fno-stack-protector",
  "-fno-asynchronous-unwind-tables",
  "-fno-pie",
  "-no-pie",
  "-nostdlib",
  "-static",
  "-s",
  "-Wl,--build-id=none",
  "-Wl,-z,noexecstack",
];

const SOURCES = [
  "analysis.c",
  "cache.c",
  "cgroup.c",
  "child.c",
  "crc32.c",
  "databases.c",
  "directory.c",
  "eviction.c",
  "inflate.c",
  "launcher.c",
  "package.c",
  "processes.c",
  "room.c",
  "runtime.c",
  "sha256.c",
  "system.c",
];

/**
 * Compiles the C launcher for a target.
 * @throws Error that names the package to install, if no compiler is found
 */
export async function compileLauncher(
  root: string,
  work: string,
  target: Target,
): Promise<Uint8Array> {
  const compiler = target.compilers.find(onPath);
  if (compiler === undefined) {
    throw new Error(
      `no C compiler for ${target.name} is there (${target.compilers.join(", ")}); ` +
        `Debian has it in gcc-${target.arch.replace("_", "-")}-linux-gnu`,
    );
  }
  const path = `${work}/launcher-${target.name}`;
  const sources = SOURCES.map((name) => `${root}/packaging/launcher/${name}`);
  await output(compiler, [...FLAGS, "-o", path, ...sources]);
  return Deno.readFileSync(path);
}

/** Returns the template of the shell launcher, which targets without a C launcher use. */
export function shellLauncher(root: string): string {
  return Deno.readTextFileSync(`${root}/packaging/launcher/launcher.sh`);
}
