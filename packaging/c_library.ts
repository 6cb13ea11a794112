/**
 * Gets the C library that a portable file carries for machines without a usable one. The files are
 * those of the building machine's distribution, unmodified.
 */
import { existsSync, readdirSync } from "node:fs";
import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { output } from "./command.ts";
import { heading } from "./notices.ts";
import { removeTree } from "./program.ts";
import { requireLargePagesFit } from "./segments.ts";
import type { NamedFile } from "./single_file.ts";
import { tar } from "./tar.ts";
import type { Target } from "./targets.ts";

const FETCH = fileURLToPath(new URL("c_library.sh", import.meta.url));
const LOADERS = { x86_64: "ld-linux-x86-64.so.2", aarch64: "ld-linux-aarch64.so.1" };
/** What the runtime is linked with. */
const LIBRARIES = [
  "libc.so.6",
  "libdl.so.2",
  "libgcc_s.so.1",
  "libm.so.6",
  "libpthread.so.0",
  "librt.so.1",
];
/** Before glibc 2.34, libc.so.6 needed further modules to look up a host name. */
const OLDEST_MINOR = 34;

export interface CLibrary {
  /** The loader comes first. It is called `saguin`, because the process gets its name. */
  readonly files: readonly NamedFile[];
  /** The source packages, each as `NAME=VERSION`. */
  readonly sources: readonly string[];
  /** The text that follows the other third-party notices. */
  readonly notices: string;
}

/**
 * Returns a Linux target's library. Its packages are kept in the directory `store`.
 * @throws Error if they cannot be fetched, or are too old
 */
export async function cLibraryOf(target: Target, store: string): Promise<CLibrary> {
  if (!existsSync(store)) {
    removeTree(`${store}.new`);
    await output(FETCH, ["packages", `${store}.new`, target.debian!]);
    Deno.renameSync(`${store}.new`, store);
  }
  const tree = `${store}/tree`;
  removeTree(tree);
  const named = new Set<string>();
  for (const name of readdirSync(store).sort()) {
    await output("dpkg-deb", ["--extract", `${store}/${name}`, tree]);
    const format = "--showformat=${source:Package}=${source:Version}";
    named.add(await output("dpkg-deb", [format, "--show", `${store}/${name}`]));
  }
  const sources = [...named];
  if (Number(/glibc=2\.(\d+)/.exec(sources.join())?.[1]) < OLDEST_MINOR) {
    throw new Error(`this distribution's glibc is older than 2.${OLDEST_MINOR}`);
  }
  const files = [LOADERS[target.arch], ...LIBRARIES].map((name, at) => {
    const path = `lib/${target.arch}-linux-gnu/${name}`;
    const bytes = Deno.readFileSync(
      `${tree}/${existsSync(`${tree}/${path}`) ? "" : "usr/"}${path}`,
    );
    requireLargePagesFit(target, bytes);
    return { file: at === 0 ? "saguin" : name, bytes };
  });
  return { files, sources, notices: noticesOf(tree, sources) };
}

function noticesOf(tree: string, sources: readonly string[]): string {
  const read = (path: string | URL) => Deno.readTextFileSync(path).trimEnd();
  const [, distribution] = /^PRETTY_NAME="(.*)"$/m.exec(read("/etc/os-release"))!;
  const parts = [
    read(new URL("notices/c_library.txt", import.meta.url))
      .replace("@DISTRIBUTION@", distribution)
      .replace("@SOURCES@", sources.map((source) => `    ${source.replace("=", " ")}`).join("\n")),
    ...["libc6", "libgcc-s1"].flatMap((name) => [
      heading(`Copyright of ${name}`),
      read(`${tree}/usr/share/doc/${name}/copyright`),
    ]),
    ...["LGPL-2.1", "GPL-3"].flatMap((name) => [
      heading(name),
      read(`/usr/share/common-licenses/${name}`),
    ]),
  ];
  return `\n${parts.join("\n\n")}\n`;
}

/** Fetches source packages into `directory`, and returns that directory as a .tar.gz. */
export async function sourceArchive(
  sources: readonly string[],
  directory: string,
  writtenAt: number,
): Promise<Uint8Array> {
  removeTree(directory);
  await output(FETCH, ["source", directory, ...sources]);
  const entries = readdirSync(directory).sort().map((name) => ({
    path: `${basename(directory)}/${name}`,
    mode: 0o644,
    bytes: Deno.readFileSync(`${directory}/${name}`),
  }));
  // The files are compressed already.
  return gzipSync(tar(entries, writtenAt), { level: 0 });
}
