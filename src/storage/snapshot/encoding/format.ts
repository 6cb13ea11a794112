import type { Nanoseconds } from "../../../platform/time/clock.ts";

/** The first bytes of every snapshot file. They must stay the same in all format versions. */
export const MAGIC = new TextEncoder().encode("SAGUSNAP");

/**
 * The broker reads these versions. The decoders check a file's version where
 * the formats differ. A file in an older format is not changed at startup, but rewritten at the
 * next shutdown.
 */
export const FORMATS: readonly number[] = [
  21, // The oldest supported format.
  22, // Adds acknowledged ranges to positions, and logins to sessions.
  23, // The broadcast log may hold payloads that sessions share. Subscriptions may have a prefetch.
  24, // Adds the progress of filters to positions.
  25, // The same layout. An older broker would misread the notes, or miss some that it relies on.
];
/** Every file is written in this format. */
export const FORMAT_VERSION = FORMATS.at(-1)!;

/** If this bit is set in a subscription's QoS byte, the next field is the prefetch count. */
export const HAS_PREFETCH = 4;

export const VERSION_AT = 8;
export const KIND_AT = 12;
export const WRITER_AT = 13;
export const WRITER_BYTES = 24;
export const WRITTEN_AT_AT = 37;
export const BODY_AT = 45;
export const CHECKSUM_BYTES = 4;
export const SMALLEST_FILE = BODY_AT + CHECKSUM_BYTES;

export enum FileKind {
  Channels = 1,
  Manifest = 2,
  Sessions = 3,
}

export const KIND_NAMES: Record<FileKind, string> = {
  [FileKind.Channels]: "channels",
  [FileKind.Manifest]: "a manifest",
  [FileKind.Sessions]: "sessions",
};

export interface Header {
  readonly kind: FileKind;
  /** The source revision of the broker that wrote the file, at most 24 bytes long. */
  readonly writer: string;
  /** The time when the shutdown began. All files of one shutdown have the same value. */
  readonly writtenAt: Nanoseconds;
}

/** The manifest lists the snapshot files of one shutdown. */
export interface ManifestEntry {
  readonly file: string;
  readonly channels: readonly string[];
}

/** The message is the rest of a sentence, such as "is damaged: ...", after the file name. */
export class SnapshotFault extends Error {
  override name = "SnapshotFault";
}

/** A file stores an index into each of these two lists, so their order must not change. */
export const STORE_KINDS = ["append", "latest", "queue"] as const;
export const IN_FLIGHT_STATES = ["sent", "received"] as const;

/**
 * A record has no field for the flag of a Will, so its `bridge` ends with this text, which no real
 * one does.
 */
export const WILL_SUFFIX = "@(Will)";
