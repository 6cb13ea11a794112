import { dirname } from "node:path/posix";

let dataFolder: string | undefined;
let found: string | undefined;

/** Without this call, only `SAGUIN_DATA` names the data folder. */
export function setDataFolder(folder: string): void {
  dataFolder = folder;
}

/**
 * Returns the system's temporary folder, or the data folder if the system's cannot be written, as in
 * a container with a read-only root.
 * @throws the operating system's error
 */
export function temporaryFolder(): string {
  if (found !== undefined) return found;
  try {
    // The broker may not read TMPDIR, so a temporary file shows where the folder is.
    const probe = Deno.makeTempFileSync({ prefix: ".saguin-" });
    Deno.removeSync(probe);
    found = dirname(probe);
    return found;
  } catch (error) {
    const folder = dataFolder ?? Deno.env.get("SAGUIN_DATA");
    if (!folder) throw error;
    Deno.mkdirSync(folder, { recursive: true, mode: 0o700 });
    return folder;
  }
}
