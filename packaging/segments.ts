/** Checks that the kernel of a Raspberry Pi 5, whose pages have 16 KiB, can load an executable. */
import { Buffer } from "node:buffer";
import type { Target } from "./targets.ts";

const PAGE_BYTES = 16 * 1024;
const PT_LOAD = 1;

interface LoadSegment {
  readonly offset: number;
  readonly address: number;
  readonly size: number;
}

/** Reads the program headers of a little-endian ELF64 file. */
function segmentsOf(bytes: Uint8Array): LoadSegment[] {
  const file = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  if (file.toString("latin1", 0, 6) !== "\x7fELF\x02\x01") {
    throw new Error("the arm64 executable is no 64-bit ELF file");
  }
  const long = (at: number) => Number(file.readBigUInt64LE(at));
  const [table, entryBytes, entries] = [long(32), file.readUInt16LE(54), file.readUInt16LE(56)];
  return Array.from({ length: entries }, (_, i) => table + i * entryBytes)
    .filter((at) => file.readUInt32LE(at) === PT_LOAD)
    .map((at) => ({ offset: long(at + 8), address: long(at + 16), size: long(at + 40) }))
    .filter(({ size }) => size > 0)
    .sort((a, b) => a.address - b.address);
}

/**
 * The kernel maps whole pages, so a segment replaces the end of another in the same page.
 * `deno compile` aligns the segment that it adds to only 4 KiB.
 * @throws Error if the target is Linux on arm64, and the executable needs smaller pages
 */
export function requireLargePagesFit(target: Target, executable: Uint8Array): void {
  if (target.os !== "linux" || target.arch !== "aarch64") return;
  let end = 0;
  for (const { offset, address, size } of segmentsOf(executable)) {
    const overlaps = address - address % PAGE_BYTES < end;
    if (overlaps || (address - offset) % PAGE_BYTES !== 0) {
      throw new Error(
        `${target.name} would crash with the 16 KiB pages of a Raspberry Pi 5: its segment at ` +
          `0x${address.toString(16)} ${overlaps ? "overlaps the one before" : "is misaligned"}; ` +
          "if the file is compiled, build it with KIND=portable",
      );
    }
    end = address + size;
  }
}
