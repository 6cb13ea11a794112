/**
 * Lets the broker outlive the folder from which it was started. Each new thread of the runtime asks
 * for the working directory, and fails if that is deleted. So the broker moves to `/`, and whoever
 * opens a relative path afterwards must pass it through `fromStartFolder`.
 */
import { dirname } from "node:path/posix";

/** Undefined while it is still the working directory. */
let startFolder: string | undefined;

/**
 * @param needed the files that are opened later by a path that may be relative. The broker stays if
 *   only that path leads to one of them.
 */
export function leaveStartFolder(needed: readonly (string | undefined)[]): void {
  const folder = Deno.cwd();
  // After `sudo -u`, the user may be in a folder whose parents are closed to that user.
  if (needed.some((path) => path && isReachable(path) && !isReachable(joined(folder, path)))) {
    return;
  }
  Deno.chdir("/");
  startFolder ??= folder;
}

/** Returns a path that means now what `path` meant at the start. */
export function fromStartFolder(path: string): string {
  return startFolder === undefined ? path : joined(startFolder, path);
}

/**
 * A leading `..` is applied here, so that it works without the folder. A later one may follow a
 * link, and is left to the operating system.
 */
function joined(folder: string, path: string): string {
  if (path.startsWith("/")) return path;
  const steps = path.split("/");
  while (["", ".", ".."].includes(steps[0])) if (steps.shift() === "..") folder = dirname(folder);
  return `${folder === "/" ? "" : folder}/${steps.join("/")}`;
}

function isReachable(path: string): boolean {
  try {
    Deno.statSync(path);
    return true;
  } catch {
    return false;
  }
}
