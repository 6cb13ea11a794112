import { errorText, type Log } from "../platform/log.ts";

/** For what is opened later: threads, databases, the files of a stop, operators. */
const SPARE = 160;

/** What the systemd unit allows. Whoever has more than that has chosen the number. */
const MOST_TRIED = 66_000;

const TRIED_A_TURN = 256;

/**
 * Warns when the process may not have a descriptor for each connection that it would admit. The runtime
 * raises its limit as far as it may and does not tell the result, so this opens them and gives them back.
 * That takes the kernel a tenth of a second or more, and is done beside the first clients.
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
