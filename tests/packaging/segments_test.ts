import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { requireLargePagesFit } from "../../packaging/segments.ts";
import { targetsNamed } from "../../packaging/targets.ts";

const [ARM] = targetsNamed("linux-arm64");

function elf(...segments: [offset: number, address: number, size: number][]): Uint8Array {
  const file = Buffer.alloc(64 + 56 * segments.length);
  file.write("\x7fELF\x02\x01");
  file.writeUInt32LE(64, 32);
  file.writeUInt16LE(56, 54);
  file.writeUInt16LE(segments.length, 56);
  for (const [i, [offset, address, size]] of segments.entries()) {
    for (const [at, value] of [[0, 1], [8, offset], [16, address], [40, size]]) {
      file.writeUInt32LE(value, 64 + 56 * i + at);
    }
  }
  return file;
}

Deno.test("an arm64 build is refused unless its segments fit pages of 16 KiB", () => {
  requireLargePagesFit(ARM, elf([0, 0, 0x4000], [0x1000, 0x5000, 1]));
  const overlapping = elf([0x1000, 0x5000, 1], [0, 0, 0x4001]);
  assert.throws(() => requireLargePagesFit(ARM, overlapping), /Pi 5.*0x5000 overlaps/);
  assert.throws(() => requireLargePagesFit(ARM, elf([0x1000, 0x8000, 1])), /misaligned/);
  assert.throws(() => requireLargePagesFit(ARM, new Uint8Array(64)), /no 64-bit ELF/);
  requireLargePagesFit(targetsNamed("linux-x86_64")[0], overlapping);
});
