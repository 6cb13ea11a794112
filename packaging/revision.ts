/** Finds the source revision of a build and its commit time. */
import { output } from "./command.ts";

export interface Revision {
  /** The first twelve hex digits of the commit, followed by "+changes" if files are modified. */
  readonly text: string;
  /**
   * The commit time in Unix seconds. Builds use it as their timestamp, so that they are
   * reproducible.
   */
  readonly writtenAt: number;
}

const DIGITS = 12;

/**
 * Returns the revision from git. SAGUIN_REVISION and SOURCE_DATE_EPOCH override it, for sources
 * that are not a git clone.
 * @throws Error if neither git nor the environment gives a revision
 */
export async function revisionOf(root: string): Promise<Revision> {
  const given = Deno.env.get("SAGUIN_REVISION");
  const epoch = Deno.env.get("SOURCE_DATE_EPOCH");
  if (given !== undefined) {
    if (!/^[0-9a-z+.-]{1,24}$/.test(given)) {
      throw new Error(`SAGUIN_REVISION "${given}" is no revision: at most 24 of 0-9 a-z + . -`);
    }
    return { text: given, writtenAt: Number(epoch ?? 0) };
  }
  try {
    const git = (...args: string[]) => output("git", ["-C", root, ...args]);
    const [commit, time] = (await git("log", "-1", "--format=%H %ct")).trim().split(" ");
    const changed = (await git("status", "--porcelain", "--untracked-files=no")).trim() !== "";
    return {
      text: commit.slice(0, DIGITS) + (changed ? "+changes" : ""),
      writtenAt: Number(epoch ?? time),
    };
  } catch (error) {
    throw new Error(
      `the sources are no git clone (${
        (error as Error).message
      }); say what they are with SAGUIN_REVISION`,
      { cause: error },
    );
  }
}
