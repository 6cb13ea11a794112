/** A nightly export beside a broker whose retention deletes records, and whose jobs die late. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { CAMPAIGN } from "../../support/campaign.ts";
import { outcomeOf } from "../../support/in_process.ts";
import { DAY, HOUR, InProcessServer } from "../../support/server.ts";
import { parsed, type ProviderChoice } from "./site.ts";

export const iso = (ms: number) => new Date(ms).toISOString();

/** The hours after which the broker starts again, and the number of records and jobs that follow. */
const period = fc.tuple(fc.constantFrom(7, 24, 40), fc.constantFrom(0, 0, 1, 3));
/** Every history ends with quiet days, in which the last jobs die and retention takes everything. */
const QUIET = [[40, 0], [40, 0], [40, 0]];

export async function exportsEachOnce(provider: ProviderChoice): Promise<void> {
  let runs = 0;
  const property = fc.asyncProperty(
    fc.array(period, { minLength: 4, maxLength: 6 }),
    async (periods) => {
      const [log, jobs] = [`log${++runs}`, `jobs${runs}`];
      await using server = new InProcessServer({
        channels: `${log}: {type: append, retention_period: 2d}\n` +
          `${jobs}: {type: queue, job_expires_after: 1d, dlq_retention_period: 2d}`,
      });
      const snapshotDir = `${server.place.directory}/snapshots`;
      Deno.mkdirSync(snapshotDir);
      const isLocal = provider === "sqlite" || provider === "memory";
      server.configure(isLocal ? { provider, snapshotDir } : { url: provider });
      const source = isLocal
        ? { sqlite: server.place.database, memory: snapshotDir }[provider]
        : provider;
      const exporting = (channel: string, from: number) =>
        outcomeOf([
          "--export",
          source,
          "--channel",
          channel,
          "--from",
          iso(from),
          "--to",
          iso(server.now),
        ]);
      const sent: string[] = [];
      const exported = new Map<string, string[]>([[log, []], [`${jobs}__dlq`, []]]);
      const began = server.now;
      await server.start();
      for (const [hours, count] of [[24, 2], ...periods, ...QUIET, [1, 0]]) {
        const from = server.now;
        for (let n = 0; n < count; n++) {
          sent.push(`${sent.length}`);
          await server.publish([`${log}/a`, sent.at(-1)], [`${jobs}/a`, sent.at(-1)]);
        }
        // A start sweeps, so the letters die exactly where two periods meet.
        await server.restart(hours * HOUR);
        for (const [channel, payloads] of exported) {
          const { code, stdout, stderr } = await exporting(channel, from);
          assert.equal(code, 0, stderr);
          payloads.push(...parsed(stdout).map(({ payload }) => payload));
        }
      }
      for (const [channel, payloads] of exported) {
        assert.deepEqual(payloads, sent, channel);
        const { code, stdout } = await exporting(channel, channel === log ? began : began + DAY);
        assert.deepEqual([code, stdout], [1, ""], "a period that retention has reached is refused");
      }
    },
  );
  await fc.assert(property, { seed: 90, numRuns: 2 * CAMPAIGN, endOnFailure: true });
}
