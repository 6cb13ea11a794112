import { errorText, type Log } from "../platform/log.ts";

/**
 * The file descriptors reserved for later use by worker threads, databases, snapshots and
 * operations connections.
 */
const SPARE = 160;

/**
 * The check opens at most this many descriptors, roughly the limit in the systemd unit. An
 * operator with a higher limit has set it deliberately.
 */
const MOST_TRIED = 66_000;

const TRIED_A_TURN = 256;

/**
 * Warns if the process cannot open a file descriptor for each allowed connection. The runtime
 * raises its limit but does not report the result, so this function opens that many descriptors and
 * closes them again. That takes 0.1 s or more, and runs while the first clients are served.
 */
export async function warnOfFewDescriptors(
  maxConnections: number,
  connections: () => number,
  log: Log,
): Promise<void> {
  const wanted = Math.min(maxConnections + SPARE, MOST_TRIED);
  const held: Deno.FsFile[] = [];
  try {
    while (held.length + connections() < wanted) {
      if (held.length % TRIED_A_TURN === 0) await new Promise((resolve) => setTimeout(resolve));
      held.push(Deno.openSync("/dev/null"));
    }
  } catch (error) {
    if (!/os error 2[34]\b/.test(String(error))) {
      return log.info("cannot tell how many files may be open", { error: errorText(error) });
    }
    log.warn(
      "too few file descriptors for limits.max_connections; raise LimitNOFILE or ulimit -n",
      {
        max_connections: maxConnections,
        room_for: Math.max(0, held.length + connections() - SPARE),
      },
    );
  } finally {
    for (const file of held) file.close();
  }
}
