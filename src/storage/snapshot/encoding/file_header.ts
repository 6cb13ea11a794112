import { NANOSECONDS_PER_MS } from "../../../platform/time/clock.ts";
import { crc32c } from "../../hashes/crc32c.ts";
import {
  BODY_AT,
  CHECKSUM_BYTES,
  FileKind,
  FORMAT_VERSION,
  FORMATS,
  type Header,
  KIND_AT,
  KIND_NAMES,
  MAGIC,
  SMALLEST_FILE,
  SnapshotFault,
  VERSION_AT,
  WRITER_AT,
  WRITER_BYTES,
  WRITTEN_AT_AT,
} from "./format.ts";

export function headerBytes(header: Header): Uint8Array {
  const bytes = new Uint8Array(BODY_AT);
  const view = new DataView(bytes.buffer);
  bytes.set(MAGIC);
  view.setUint32(VERSION_AT, FORMAT_VERSION, true);
  bytes[KIND_AT] = header.kind;
  new TextEncoder().encodeInto(header.writer, bytes.subarray(WRITER_AT, WRITER_AT + WRITER_BYTES));
  view.setBigInt64(WRITTEN_AT_AT, header.writtenAt, true);
  return bytes;
}

/**
 * Checks the length, magic, checksum, version and kind, in this order, and throws a SnapshotFault
 * if one fails. If `kind` is undefined, every known kind is accepted.
 */
export function openFile(
  file: Uint8Array,
  kind: FileKind | undefined,
): { readonly header: Header; readonly body: Uint8Array; readonly format: number } {
  checkBeginning(file, file.byteLength);
  const end = file.byteLength - CHECKSUM_BYTES;
  checkSum(crc32c(file.subarray(0, end)), file.subarray(end));
  return { ...readHeader(file, kind), body: file.subarray(BODY_AT, end) };
}

/** `file` may be only the header of a file that has `size` bytes. */
export function checkBeginning(file: Uint8Array, size: number): void {
  if (size < SMALLEST_FILE) {
    throw new SnapshotFault(
      `is damaged: it has ${size} bytes, and a snapshot has ${SMALLEST_FILE} at least`,
    );
  }
  if (MAGIC.some((byte, i) => file[i] !== byte)) {
    throw new SnapshotFault("is no snapshot: it does not begin with SAGUSNAP");
  }
}

export function checkSum(computed: number, stored: Uint8Array): void {
  if (computed !== new DataView(stored.buffer, stored.byteOffset).getUint32(0, true)) {
    throw new SnapshotFault("is damaged: its checksum does not match its contents");
  }
}

export function readHeader(
  file: Uint8Array,
  kind: FileKind | undefined,
): { readonly header: Header; readonly format: number } {
  const view = new DataView(file.buffer, file.byteOffset, file.byteLength);
  const writer = writerText(file.subarray(WRITER_AT, WRITER_AT + WRITER_BYTES));
  const writtenAt = view.getBigInt64(WRITTEN_AT_AT, true);
  const version = view.getUint32(VERSION_AT, true);
  if (!FORMATS.includes(version)) {
    throw new SnapshotFault(
      `is in format ${version}, written by saguin ${writer} at ${moment(writtenAt)}; ` +
        `this broker reads format ${FORMATS.join(", ")}: ` +
        (version > FORMAT_VERSION
          ? "start the newer saguin that wrote it, or restore a backup from before its upgrade"
          : "drain the provider with the build that wrote it"),
    );
  }
  const found = file[KIND_AT];
  if (!(found in KIND_NAMES)) throw new SnapshotFault(`is of an unknown kind, ${found}`);
  if (kind !== undefined && found !== kind) {
    throw new SnapshotFault(
      `holds ${KIND_NAMES[found as FileKind]} where ${KIND_NAMES[kind]} should be`,
    );
  }
  const header = { kind: found as FileKind, writer, writtenAt };
  return { header, format: version };
}

function writerText(bytes: Uint8Array): string {
  const end = bytes.indexOf(0);
  return new TextDecoder().decode(end < 0 ? bytes : bytes.subarray(0, end));
}

/**
 * Formats a timestamp as RFC 3339 in UTC, or as raw nanoseconds if it is outside the range of a
 * Date.
 */
export function moment(at: bigint): string {
  const date = new Date(Number(at / NANOSECONDS_PER_MS));
  return Number.isNaN(date.getTime()) ? `${at} ns` : date.toISOString();
}
