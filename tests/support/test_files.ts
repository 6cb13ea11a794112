import { readdirSync, statSync } from "node:fs";
import { join, relative } from "node:path";

function refuse(reason: string): never {
  console.error(`${reason}; name test files or folders, as in: make test TESTS=tests/topics`);
  Deno.exit(2);
}

function filesAt(path: string): string[] {
  const found = statSync(path, { throwIfNoEntry: false }) ?? refuse(`there is no ${path}`);
  if (found.isFile()) return path.endsWith(".ts") ? [path] : refuse(`${path} is no test file`);
  const names = readdirSync(path, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith("_test.ts")).sort();
  if (names.length === 0) refuse(`${path} has no *_test.ts`);
  return names.map((name) => join(path, name));
}

/** Returns the files that a command line names, each once. A wrong path ends the process with code 2. */
export function testFiles(paths: readonly string[]): string[] {
  if (paths.length === 0) refuse("no tests are named");
  return [...new Set(paths.flatMap(filesAt).map((file) => relative(".", file)))];
}
