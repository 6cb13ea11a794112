/** Generates the third-party notices, which list the code bundled in a build and its licences. */
import { output } from "./command.ts";

/** The parts of the `deno info --json` output that this file uses. */
interface Graph {
  readonly modules: readonly { readonly kind?: string; readonly npmPackage?: string }[];
  readonly npmPackages: Readonly<Record<string, NpmPackage>>;
}

interface NpmPackage {
  readonly name: string;
  readonly version: string;
  readonly dependencies: readonly string[];
  /** The package's directory in Deno's cache. */
  readonly localPath: string;
}

/** Returns the full notices text: saguin's licence, the bundled npm packages and the runtime. */
export async function thirdPartyNotices(root: string): Promise<string> {
  const own = Deno.readTextFileSync(`${root}/LICENSE`).trimEnd();
  const packages = await bundledPackages(root);
  const read = (name: string) =>
    Deno.readTextFileSync(`${root}/packaging/notices/${name}`).trimEnd();
  const runtime = read("runtime.txt")
    .replace("@VERSION@", Deno.version.deno)
    .replace("@V8@", Deno.version.v8);
  const crates = cratesNamedIn(Deno.readFileSync(Deno.execPath()));
  return [
    heading("saguin"),
    own,
    ...packages.flatMap((entry) => [
      heading(`${entry.name} ${entry.version}`),
      licenceOf(entry),
    ]),
    runtime,
    lines(crates),
    heading("Apache licence 2.0"),
    read("Apache-2.0.txt"),
  ].join("\n\n").replace(/^\n+/, "") + "\n";
}

export function heading(text: string): string {
  return `${text}\n${"=".repeat(text.length)}`;
}

/** Returns the npm packages that the process, its threads or its web page import, sorted. */
async function bundledPackages(root: string): Promise<readonly NpmPackage[]> {
  const found = new Map<string, NpmPackage>();
  for (const entry of ["main.ts", "worker.ts", "page/app.ts"]) {
    const graph = JSON.parse(
      await output(Deno.execPath(), ["info", "--json", "--frozen", entry], { cwd: root }),
    ) as Graph;
    const reach = (id: string) => {
      if (found.has(id)) return;
      found.set(id, graph.npmPackages[id]);
      graph.npmPackages[id].dependencies.forEach(reach);
    };
    for (const { npmPackage } of graph.modules) if (npmPackage !== undefined) reach(npmPackage);
  }
  return [...found.keys()].sort().map((id) => found.get(id)!);
}

/**
 * Returns the licence text of a package.
 * @throws Error if the package has none, because it then cannot be redistributed
 */
function licenceOf({ name, version, localPath }: NpmPackage): string {
  const file = [...Deno.readDirSync(localPath)].find((entry) =>
    entry.isFile && /^((un)?licen[cs]e|copying)(\.(md|txt))?$/i.test(entry.name)
  );
  if (file === undefined) throw new Error(`${name} ${version} comes without a licence text`);
  return Deno.readTextFileSync(`${localPath}/${file.name}`).trimEnd();
}

/**
 * Returns the name and version of every crate found in a Rust executable. They are taken from the
 * source paths in its panic messages.
 */
export function cratesNamedIn(executable: Uint8Array): readonly string[] {
  // Decode as Latin-1, because the paths are surrounded by binary data.
  const text = new TextDecoder("latin1").decode(executable);
  const path = /\/([a-z][\w-]*)-(\d+\.\d+\.\d+(?:[+-][\w.+-]*)?)\/src\//gi;
  const found = new Set<string>();
  for (const [, name, version] of text.matchAll(path)) found.add(`${name} ${version}`);
  return [...found].sort();
}

/** Formats names as a comma-separated list, wrapped to a readable width. */
function lines(names: readonly string[]): string {
  const LONGEST = 96;
  const written: string[] = [];
  let line = "   ";
  for (const name of names) {
    if (line.length + name.length + 2 > LONGEST) {
      written.push(line);
      line = "   ";
    }
    line += ` ${name},`;
  }
  written.push(line.replace(/,$/, ""));
  return written.join("\n");
}
