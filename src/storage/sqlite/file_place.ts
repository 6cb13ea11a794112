/** Places where a database file can be parted from its log or its lock, which lie beside its name. */
import { removeIfThere } from "../../platform/files.ts";
import type { Log } from "../../platform/log.ts";

/** Warns of what cannot be kept where the file lies. The file is there, and its lock is held. */
export function warnOfPlace(path: string, provider: string, log: Log): void {
  if (isMountOfItsOwn(path)) {
    log.warn(
      "a database file is a mount of its own: after a kill, what was acknowledged stays behind in its log and is lost with the container; mount its folder instead",
      { provider, path, log_file: `${path}-wal` },
    );
  } else if ((Deno.statSync(path).nlink ?? 1) > 1) {
    log.warn(
      "a database file has a hard link: whoever opens it by the other name misses its log and its lock",
      { provider, path },
    );
  }
}

/**
 * A bind mount may have the device number of its folder, and the table of mounts is closed to this program.
 * But no hard link leads from one mount into another.
 */
function isMountOfItsOwn(path: string): boolean {
  const probe = `${path}.lock-probe`;
  removeIfThere(probe);
  try {
    Deno.linkSync(path, probe);
  } catch (error) {
    // Any other refusal is that of a filesystem without hard links, such as FAT.
    return (error as { code?: string }).code === "EXDEV";
  }
  Deno.removeSync(probe);
  return false;
}
