/**
 * Lets the broker outlive the folder from which it was started. Each new thread of the runtime asks
 * for the working directory, and fails if that is deleted. So the broker moves to `/`, and whoever
 * opens a relative path afterwards must pass it through `fromStartFolder`.
 */
import { dirname } from "node:path/posix";

/** Undefined while it is still the working directory. */
let startFolder: string | undefined;

export function leaveStartFolder(): void {
  startFolder ??= Deno.cwd();
  Deno.chdir("/");
}

/** Returns a path that means now what `path` meant at the start. */
export function fromStartFolder(path: string): string {
  return startFolder === undefined ? path : joined(startFolder, path);
}

/** A leading `..` is applied here, so that it works without the folder. */
function joined(folder: string, path: string): string {
  if (path.startsWith("/")) return path;
  const steps = path.split("/");
  while (["", ".", ".."].includes(steps[0])) if (steps.shift() === "..") folder = dirname(folder);
  return `${folder === "/" ? "" : folder}/${steps.join("/")}`;
}
