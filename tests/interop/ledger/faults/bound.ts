/** Runs the broker for a while under a bound that lets it drop broadcasts, and reads what it counted. */
import { Metrics } from "../../../support/metrics.ts";
import type { Run } from "../run.ts";

/**
 * Restarts the broker with `key` set, lets `overflow` exceed the bound, and restarts it as it was.
 * @param causes the values of the label `cause` under which this bound's drops are counted
 */
export async function underBound(
  run: Run,
  [key, value]: readonly [key: string, value: string],
  causes: readonly string[],
  overflow: () => Promise<void>,
): Promise<void> {
  const { ledger } = run;
  const before = run.get(key);
  await run.stop();
  ledger.step(`${key}: ${value}`);
  run.set(key, value);
  await run.start();
  await overflow();

  // Counters end with the process, so nobody may cause a drop between the scrape and the stop.
  const present = run.clients.filter(({ wanted }) => wanted);
  await Promise.all(present.map((client) => client.leave()));
  await run.until("the broker to see that its clients have left", async () => {
    const overview = await (await run.askOperations("/v1/operations/overview")).json();
    return overview.sessions.connected === 0;
  });
  // This is the first scrape of the process, so it is no older one that was kept.
  const metrics = Metrics.parse(await (await run.askOperations("/metrics")).text());
  const names = ledger.destinations.flatMap(({ terms }) => terms.dropMetric ?? []);
  for (const metric of new Set(names)) {
    const counted = causes.reduce((sum, cause) => sum + metrics.sum(metric, { cause }), 0);
    ledger.counted.set(metric, (ledger.counted.get(metric) ?? 0) + counted);
    ledger.step(`${metric} has ${counted}`);
  }
  for (const message of ledger.messages.slice(ledger.settled)) message.underBound = true;

  await run.stop();
  run.set(key, before);
  await run.start();
  for (const client of present) client.join();
}
