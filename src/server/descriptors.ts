import { errorText, type Log } from "../platform/log/log.ts";
import { isOutOfDescriptors } from "../platform/threads.ts";
import { BUILD, type BuildKind } from "../version.ts";

/** The descriptors needed besides one per client: for threads, databases, snapshots and HTTP. */
const SPARE = 160;

/**
 * Close to `LimitNOFILE` in the systemd unit. There is no need to check further, because an
 * operator who needs more descriptors has already raised the limit deliberately.
 */
const MOST_TRIED = 66_000;

const TRIED_A_TURN = 256;

/**
 * Deno does not report the descriptor limit, so this function opens one file for each allowed
 * connection and closes them again. The check takes 0.1 s or more, and runs while the first clients
 * are served. It is not needed if the launcher has passed a limit that is plainly high enough.
 */
export async function warnOfFewDescriptors(
  maxConnections: number,
  connections: () => number,
  log: Log,
): Promise<void> {
  const wanted = Math.min(maxConnections + SPARE, MOST_TRIED);
  if (Number(Deno.env.get("SAGUIN_OPEN_FILES")) >= wanted + SPARE) return;
  const held: Deno.FsFile[] = [];
  try {
    while (held.length + connections() < wanted) {
      if (held.length % TRIED_A_TURN === 0) await new Promise((resolve) => setTimeout(resolve));
      held.push(Deno.openSync("/dev/null"));
    }
  } catch (error) {
    if (!isOutOfDescriptors(error)) {
      return log.info("cannot tell how many files may be open", { error: errorText(error) });
    }
    log.warn(
      "too few file descriptors for limits.max_connections; raise LimitNOFILE or ulimit -n",
      {
        max_connections: maxConnections,
        room_for: Math.max(0, held.length + connections() - SPARE),
        hint: descriptorRemedy(BUILD, maxConnections + SPARE),
      },
    );
  } finally {
    for (const file of held) file.close();
  }
}

/** Returns for how many connections there are descriptors, if the launcher has passed the limit. */
export function descriptorsForClients(): number | undefined {
  const limit = Number(Deno.env.get("SAGUIN_OPEN_FILES"));
  return limit > 0 ? Math.max(1, limit - SPARE) : undefined;
}

/** The runtime raises the soft limit to the hard one, except in a compiled file. */
export function descriptorRemedy(build: BuildKind, needed: number): string {
  const remedy = build === "compiled"
    ? `Raise the soft limit before the start with ulimit -Sn ${needed}, and the hard one if that fails`
    : `Raise the hard limit on open files to ${needed}, which takes root`;
  return `${remedy}. For a service, set LimitNOFILE=${needed}.`;
}
