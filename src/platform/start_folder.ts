/**
 * Lets the broker outlive the folder from which it was started. That folder stays the working
 * directory while it exists, so relative paths follow it if it is renamed, also those that the
 * runtime reads. Once it is deleted the broker moves to `/`. So whoever opens a relative path must
 * pass it through `fromStartFolder`.
 */
import { dirname } from "node:path/posix";

/** Where the folder was last seen. Undefined in other commands than the broker, and in its threads. */
let startFolder: string | undefined;
let hasLeft = false;

export function rememberStartFolder(): void {
  startFolder ??= Deno.cwd();
}

/** Notes where the folder is now, or leaves it if it is gone. Call it before starting a thread. */
export function followStartFolder(): void {
  if (startFolder === undefined || hasLeft) return;
  try {
    startFolder = Deno.cwd();
  } catch {
    Deno.chdir("/");
    hasLeft = true;
  }
}

/** Returns a path that means now what `path` meant at the start. */
export function fromStartFolder(path: string): string {
  followStartFolder();
  return startFolder === undefined ? path : joined(startFolder, path);
}

/** A leading `..` is applied here, so that it works without the folder. */
function joined(folder: string, path: string): string {
  if (path.startsWith("/")) return path;
  const steps = path.split("/");
  while (["", ".", ".."].includes(steps[0])) if (steps.shift() === "..") folder = dirname(folder);
  return `${folder === "/" ? "" : folder}/${steps.join("/")}`;
}
