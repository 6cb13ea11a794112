/** Brokers in the test's own process that a bridge named `up` links. Each has a clock of its own. */
import type { InProcessServer } from "../support/server.ts";
import { until } from "../support/wait.ts";

/** Returns the top-level key of one bridge. */
export function bridgeTo({ port }: { port: number }, topics: object[], more = {}, name = "up") {
  const bridge = { peer: `tcp://127.0.0.1:${port}`, client_id: "gateway", topics, ...more };
  return `bridges: ${JSON.stringify({ [name]: bridge })}\n`;
}

/** Returns the report of the broker's bridge once it has nothing left to send or to compare. */
export function caughtUp(gateway: InProcessServer, ...others: InProcessServer[]) {
  return until("the bridge to catch up", async () => {
    const [report] = (await gateway.answer("bridges")).bridges;
    if (report.state !== "connected" || report.in_flight > 0) return false;
    if (!report.healing && report.lag_records === 0) return report;
    // The clocks move only while no record waits for its answer, so that none times out.
    for (const { time } of [gateway, ...others]) time.passAtOnce(100);
  });
}
