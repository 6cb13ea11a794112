import { reason } from "../config/walk.ts";
import { ifThere, readNamedFile, replaceFile } from "../platform/files.ts";
import type { Log } from "../platform/log/log.ts";
import { fromStartFolder } from "../platform/start_folder.ts";

/**
 * Call it after the signal handlers are installed, so that a reader of the file can send a signal
 * at once.
 * @throws Error naming the file if it cannot be written, which aborts startup
 */
export function writePidFile(path: string): void {
  try {
    writePid(path);
  } catch (error) {
    const says = `broker.pid_file ${path} cannot be written: ${reason(error)}`;
    throw new Error(says, { cause: error });
  }
}

/**
 * The file of `--ready-file` tells a service manager that SIGHUP is safe to send. The broker works
 * without this file, so a failure is only a warning.
 */
export function writeReadyFile(path: string, log: Log): void {
  try {
    writePid(path);
  } catch (error) {
    log.warn("the file of --ready-file cannot be written", { path, error: reason(error) });
  }
}

function writePid(path: string): void {
  replaceFile(fromStartFolder(path), new TextEncoder().encode(`${Deno.pid}\n`));
}

export function removePidFile(path: string): void {
  const holds = ifThere(() => new TextDecoder().decode(readNamedFile(path)));
  if (holds?.trim() === String(Deno.pid)) Deno.removeSync(fromStartFolder(path));
}
