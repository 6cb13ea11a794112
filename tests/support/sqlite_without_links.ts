/** Stands in for `node:sqlite` of a newer Deno, which refuses a path with a symbolic link in it. */
import { dirname, resolve } from "node:path";
import { existsSync, lstatSync } from "node:fs";
import process from "node:process";

function hasLink(path) {
  if (path === "/") return false;
  const entry = existsSync(dirname(path)) && lstatSync(path, { throwIfNoEntry: false });
  return entry && entry.isSymbolicLink() || hasLink(dirname(path));
}

export function DatabaseSync(path, options = {}) {
  if (path !== ":memory:" && hasLink(resolve(path))) {
    throw new Error(`unable to open database file: ${resolve(path)}`);
  }
  return new (process.getBuiltinModule("node:sqlite").DatabaseSync)(path, options);
}
