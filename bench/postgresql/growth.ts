/** What a start, a seek by time and retention cost in a short log and in one ten times as long. */
import assert from "node:assert/strict";
import type { PostgresServer } from "../../tests/interop/postgresql/support/server.ts";
import { openProvider } from "../../tests/interop/postgresql/support/subject.ts";
import { median } from "../support/measure.ts";

const TRIMMED = 1_000;

/** Record n has the time n. The first start makes the segments. */
async function logOf(server: PostgresServer, records: number) {
  const opened = await openProvider(server);
  await opened.sql(
    `WITH counted AS (UPDATE channels SET next = $1::bigint + 1, bytes = $1 * 32 WHERE name = 'events')
    INSERT INTO records (channel, "offset", topic, message_id, timestamp, payload, retain, qos, size, group_copy)
    SELECT 'events', n, 'fleet/' || 1000 + n % 5000, 'id', n, 'twenty bytes payload', 0, 1, 32, 0 FROM generate_series(1, $1) n`,
    records,
  );
  await opened.restart();
  await opened.sql("VACUUM ANALYZE records, saguin_segments");
  return Object.assign(opened, { records, events: () => opened.provider.append("events") });
}

export async function growth(
  server: PostgresServer,
  records: number,
  rounds: number,
): Promise<string[][]> {
  await using short = await logOf(server, records / 10);
  await using long = await logOf(server, records);
  const steps: Record<string, (log: typeof long, round: number) => Promise<void>> = {
    "stop and start of the provider": (log) => log.restart(),
    "seek by time": async (log, round) => {
      const offset = Math.floor(log.records * round / rounds);
      assert.equal((await log.events().firstAtOrAfter(BigInt(offset))).offset, offset);
    },
    [`retention of ${TRIMMED} records`]: async (log, round) =>
      assert.equal(
        (await log.events().trim(BigInt(1 + round * TRIMMED), undefined)).removed,
        TRIMMED,
      ),
  };
  const figures: string[][] = [];
  for (const [name, step] of Object.entries(steps)) {
    const times: number[][] = [[], []];
    for (let round = 1; round <= rounds; round++) {
      for (const [i, log] of [short, long].entries()) {
        const began = performance.now();
        await step(log, round);
        times[i].push(performance.now() - began);
      }
    }
    const [few, many] = times.map(median);
    figures.push([name, ...[few, many, many / few].map((figure) => figure.toFixed(2))]);
  }
  return figures;
}
