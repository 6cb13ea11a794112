/** Tells the log lines in which the broker reports damage, which no kill or power cut may cause. */
import assert from "node:assert/strict";

const REPORT = /damaged|garbled|fails its checksum|-wal file|past the end of its channel/;

export function expectNoDamage(lines: readonly string[]): void {
  assert.deepEqual(lines.filter((line) => REPORT.test(line)), []);
}
