import assert from "node:assert/strict";
import type { StatedRetention } from "../../src/config/retention.ts";
import { retentionRows } from "../../src/server/banner.ts";

/** Returns the summary's texts for six channels without limits, and `others`. */
function besideSix(...others: Partial<StatedRetention>[]): string[] {
  const channel = { kind: "channel", name: "c", says: "keeps records" };
  return retentionRows([...Array(6).fill(channel), ...others]).map(([, text]) => text);
}

Deno.test("the start's summary shows six Retention lines in full", () => {
  assert.deepEqual(besideSix(), Array(6).fill("channel c keeps records"));
});

Deno.test("a folded Retention line says how many delete data, and when", () => {
  const table = { kind: "table", periodMs: 30 * 86_400_000 } as const;
  const rollup = { kind: "rollup", periodMs: 7_200_000 } as const;
  const sized = { kind: "channel", bytes: 1_024 } as const;
  for (
    const [others, says] of [
      [[{ kind: "table" }], "6 channels, 1 table: data is kept with no time limit"],
      [[table, table], "6 channels, 2 tables: 2 delete old data after 30d"],
      [[sized], "7 channels: 1 deletes old data at a size limit"],
      [
        [sized, table, rollup],
        "7 channels, 1 table, 1 rollup: 3 delete old data after 2h to 30d or at a size limit",
      ],
    ] as const
  ) {
    assert.deepEqual(besideSix(...others), [`${says}; --check-config lists them all`]);
  }
});
