/** The provider's own insert through the same library, without a broker or a fence. */
import { systemClock } from "../../src/platform/time/clock.ts";
import { type PackedRow, Packer } from "../../src/storage/database/requests/packing.ts";
import type { PostgresqlConnection } from "../../src/storage/postgresql/client/connection.ts";
import { appendRecords, entriesOf } from "../../src/storage/postgresql/writes/publishes.ts";
import { recordSize } from "../../src/storage/record.ts";
import { message } from "../../tests/storage/conformance/subject.ts";
import { median } from "../support/measure.ts";

/** Rows like those of the load generator. */
function groupOf(size: number): PackedRow[] {
  const packer = new Packer();
  for (let i = 0; i < size; i++) {
    const sent = message(`bench/${i % 8}`, "x".repeat(128), {
      messageId: crypto.randomUUID(),
      clientId: `load-${i % 8}`,
      timestamp: systemClock.wall(),
    });
    packer.add(sent, 0, 0, 0, recordSize(sent), 0n);
  }
  return entriesOf(packer.finish()).flat();
}

/** Does `step` again and again: steps a second, and the median microseconds of one. */
export async function repeated(
  ms: number,
  step: () => Promise<unknown>,
): Promise<{ rate: number; p50: number }> {
  const times: number[] = [];
  const began = performance.now();
  for (let at = began; at < began + ms; at = performance.now()) {
    await step();
    times.push(performance.now() - at);
  }
  return { rate: 1000 * times.length / (performance.now() - began), p50: 1000 * median(times) };
}

export async function bare(
  session: PostgresqlConnection,
  size: number,
  ms: number,
): ReturnType<typeof repeated> {
  const rows = groupOf(size);
  const { rate, p50 } = await repeated(ms, () => session.run([appendRecords("events", rows)]));
  return { rate: rate * size, p50 };
}
