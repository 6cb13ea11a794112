import { dirname, resolve } from "node:path/posix";
import { fromStartFolder } from "./start_folder.ts";

let dataFolder: string | undefined;
/** As the system names it, which may be a relative path. */
let found: string | undefined;

interface SystemFolder {
  /** It is absolute. */
  readonly path: string;
  readonly wasRelative: boolean;
}

/** Without this call, only `SAGUIN_DATA` names the data folder. */
export function setDataFolder(folder: string): void {
  dataFolder = folder;
}

/** @throws the operating system's error if the system's temporary folder cannot be written */
export function systemFolder(): SystemFolder {
  if (found === undefined) {
    // The broker may not read TMPDIR, so a temporary file shows where the folder is.
    const probe = Deno.makeTempFileSync({ prefix: ".saguin-" });
    Deno.removeSync(probe);
    found = dirname(probe);
  }
  return { path: resolve(fromStartFolder(found)), wasRelative: !found.startsWith("/") };
}

/**
 * Returns the system's temporary folder, or the data folder if the system's cannot be written, as in
 * a container with a read-only root.
 * @throws the operating system's error
 */
export function temporaryFolder(): string {
  try {
    return systemFolder().path;
  } catch (error) {
    const folder = dataFolder ?? Deno.env.get("SAGUIN_DATA");
    if (!folder) throw error;
    Deno.mkdirSync(folder, { recursive: true, mode: 0o700 });
    return folder;
  }
}
