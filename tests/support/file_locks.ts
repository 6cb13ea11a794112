/**
 * Returns the descriptors of a process with their locks, in the lines of /proc/locks. A read of that file
 * itself skips lines while other processes change theirs.
 */
export function locksOf(pid: number): string {
  return [...Deno.readDirSync(`/proc/${pid}/fdinfo`)].map(({ name }) => {
    try {
      return Deno.readTextFileSync(`/proc/${pid}/fdinfo/${name}`);
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) return "";
      throw error;
    }
  }).join("");
}
