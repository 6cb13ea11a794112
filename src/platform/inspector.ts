import inspector from "node:inspector";

const CHECK_EVERY_MS = 5;
const CHECK_FOR_MS = 1_000;

/**
 * Closes the debugger port that Deno always opens on SIGUSR1. The port can open with a delay, so
 * the function keeps checking for one second.
 *
 * @param onUnable called with the reason if the port cannot be closed. Closing needs Deno's `sys`
 *   permission.
 */
export function keepInspectorClosed(onClosed: () => void, onUnable: (why: string) => void): void {
  const until = performance.now() + CHECK_FOR_MS;
  const check = () => {
    try {
      if (inspector.url() !== undefined) {
        inspector.close();
        onClosed();
      }
    } catch (error) {
      onUnable(error instanceof Error ? error.message : String(error));
      return;
    }
    if (performance.now() < until) setTimeout(check, CHECK_EVERY_MS);
  };
  check();
}
