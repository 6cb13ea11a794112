/**
 * Lists the files that ship with the executable: the licence, a configuration and the
 * documentation.
 */

import type { Target } from "./targets.ts";

/**
 * A file to ship. `name` is its path in the published directory, and `path` is its path in the
 * repository.
 */
export interface Beside {
  readonly name: string;
  readonly path: string;
}

/**
 * The README and the files it links to. Directories are included whole, because their pages link to
 * each other.
 */
const DOCUMENTS = [
  "LICENSE",
  "README.md",
  "bench/RESULTS.md",
  "bench/storing.svg",
  "fixtures",
  "rfcs",
];
const TEST_DATA = "fixtures/stored/";

/**
 * Returns the documentation files of the repository at `root`, sorted. They keep their paths when
 * published.
 */
export function documents(root: string): Beside[] {
  return DOCUMENTS.flatMap((path) => filesBelow(root, path)).sort()
    .filter((path) => !path.startsWith(TEST_DATA))
    .map((path) => ({ name: path, path }));
}

/** Returns all files that ship with the executable for an operating system. */
export function filesBeside(root: string, os: Target["os"]): Beside[] {
  return [
    ...documents(root),
    { name: "CHANGELOG.md", path: "CHANGELOG.md" },
    { name: "saguin.yaml", path: "packaging/saguin.yaml" },
    ...(os === "linux"
      ? [
        { name: "saguin.service", path: "packaging/systemd/saguin.service" },
        { name: "cgroup.sh", path: "packaging/cgroup.sh" },
      ]
      : []),
  ];
}

/**
 * Lists the files under `path` recursively, relative to `root`. If `path` is a file, returns only
 * that file.
 */
export function filesBelow(root: string, path: string): string[] {
  if (!Deno.statSync(`${root}/${path}`).isDirectory) return [path];
  return [...Deno.readDirSync(`${root}/${path}`)]
    .flatMap(({ name }) => filesBelow(root, path === "." ? name : `${path}/${name}`));
}

/** Writes a file and creates its parent directories. */
export function put(path: string, bytes: Uint8Array, mode: number): void {
  const directory = path.slice(0, path.lastIndexOf("/"));
  Deno.mkdirSync(directory, { recursive: true, mode: 0o755 });
  Deno.writeFileSync(path, bytes);
  Deno.chmodSync(path, mode);
}
