import type { Nanoseconds } from "../../../platform/time/clock.ts";
import { errorText } from "../../../platform/log/log.ts";
import type { GroupImage, SessionImage } from "../../contract.ts";
import type { ChannelSnapshot, ProviderState } from "../../memory/state.ts";
import { withSessionCursors } from "../../sessions/readers.ts";
import { ByteWriter } from "../encoding/byte_writer.ts";
import { crc32c } from "../../hashes/crc32c.ts";
import { DirectorySync, type SnapshotDirectory } from "./directory.ts";
import {
  encodeChannels,
  type EncodedChannel,
  encodeManifest,
  encodeSessions,
} from "../encoding/encode.ts";
import { headerBytes } from "../encoding/file_header.ts";
import {
  type ChannelsFile,
  channelsFiles,
  LOG_FILE,
  MANIFEST_FILE,
  SESSIONS_FILE,
  temporaryFile,
} from "./file_names.ts";
import { FileKind, type ManifestEntry } from "../encoding/format.ts";

/**
 * Concurrent writes are faster because their fsync calls share one commit of the file system's
 * journal. Concurrent renames also share one fsync of the directory.
 */
function filesAtOnce(files: number): number {
  return Math.min(128, Math.max(4, files >> 3));
}

/** A file that could not be written. Its previous version is intact. */
interface SaveFailure {
  readonly file: string;
  /** Empty for the manifest and the sessions file. */
  readonly channels: readonly string[];
  readonly error: string;
}

export interface Stamp {
  /** The time when the shutdown began. */
  readonly writtenAt: Nanoseconds;
  readonly revision: string;
}

/**
 * Writes the snapshot files of one shutdown. Each file is written under a temporary name and then
 * atomically replaces its previous version.
 */
export class SnapshotWriter {
  readonly #names: DirectorySync;

  constructor(private readonly directory: SnapshotDirectory, private readonly stamp: Stamp) {
    this.#names = new DirectorySync(directory);
  }

  /** The sessions file is listed whenever the broadcast log is, as the two are saved together. */
  manifest(files: readonly ChannelsFile[]): Promise<void> {
    const entries = files.map(manifestEntry);
    if (files.some(({ file }) => file === LOG_FILE)) {
      entries.push({ file: SESSIONS_FILE, channels: [] });
    }
    return this.manifestOf(entries);
  }

  manifestOf(entries: readonly ManifestEntry[]): Promise<void> {
    return this.#write(MANIFEST_FILE, FileKind.Manifest, (out) => encodeManifest(out, entries));
  }

  channels(file: string, channels: readonly EncodedChannel[]): Promise<void> {
    const encode = (out: ByteWriter) => encodeChannels(out, channels);
    return this.#write(file, FileKind.Channels, encode);
  }

  /** Save the broadcast log first, because a start fails if it finds the sessions without it. */
  sessions(sessions: readonly SessionImage[], groups: readonly GroupImage[]): Promise<void> {
    const encode = (out: ByteWriter) => encodeSessions(out, sessions, groups);
    return this.#write(SESSIONS_FILE, FileKind.Sessions, encode);
  }

  #write(
    file: string,
    kind: FileKind,
    encode: (out: ByteWriter) => Generator<void>,
  ) {
    return writeFile(this.directory, this.#names, file, kind, this.stamp, encode);
  }
}

/**
 * The manifest is flushed before any other file is written, and the broadcast log before the
 * sessions. `landed` is called for each channel file that was written.
 */
export async function saveSnapshot(
  directory: SnapshotDirectory,
  state: ProviderState,
  stamp: Stamp,
  landed: (entry: ManifestEntry) => void = () => {},
): Promise<readonly SaveFailure[]> {
  const byName = new Map(state.channels.map((channel) => [channel.name, channel]));
  const files = channelsFiles(state.channels.map(({ name, kind }) => ({ channel: name, kind })));
  const writer = new SnapshotWriter(directory, stamp);
  const failures: SaveFailure[] = [];
  const land = async (entry: ManifestEntry, writing: Promise<void>): Promise<boolean> => {
    try {
      await writing;
      return true;
    } catch (error) {
      failures.push({ ...entry, error: errorText(error) });
      return false;
    }
  };

  await land({ file: MANIFEST_FILE, channels: [] }, writer.manifest(files));
  const entries = files.map(manifestEntry);
  const first = entries.findIndex(({ channels }) => channels[0] === state.savedFirst);
  const write = (entry: ManifestEntry) =>
    writer.channels(entry.file, entry.channels.map((name) => asStored(byName.get(name)!, state)));
  for (const entry of first < 0 ? [] : entries.splice(first, 1)) {
    if (!await land(entry, write(entry))) return failures;
  }
  const tasks = entries.map((entry) => async () => {
    if (!await land(entry, write(entry))) return;
    landed(entry);
    if (entry.file !== LOG_FILE) return;
    const { sessions, groups } = state;
    await land({ file: SESSIONS_FILE, channels: [] }, writer.sessions(sessions, groups));
  });
  await Promise.all(Array.from({ length: filesAtOnce(files.length) }, async () => {
    for (let task = tasks.pop(); task !== undefined; task = tasks.pop()) await task();
  }));
  return failures;
}

function manifestEntry({ file, stores }: ChannelsFile): ManifestEntry {
  return { file, channels: stores.map(({ channel }) => channel) };
}

function asStored(channel: ChannelSnapshot, { sessions }: ProviderState): ChannelSnapshot {
  return inOffsetOrder(withSessionCursors(channel, sessions));
}

export function inOffsetOrder(channel: ChannelSnapshot): ChannelSnapshot {
  if (channel.kind !== "latest") return channel;
  return { ...channel, records: channel.records.toSorted((a, b) => a.offset - b.offset) };
}

async function writeFile(
  directory: SnapshotDirectory,
  names: DirectorySync,
  file: string,
  kind: FileKind,
  { writtenAt, revision }: Stamp,
  encode: (out: ByteWriter) => Generator<void>,
): Promise<void> {
  const temporary = temporaryFile(file);
  const created = await directory.create(temporary);
  try {
    try {
      const out = new ByteWriter();
      let checksum = 0;
      let writing = Promise.resolve();
      // Prevent an unhandled rejection. The error is thrown later, when the write is awaited.
      const heard = (write: Promise<void>) => {
        write.catch(() => undefined);
        return write;
      };
      // Start writing the buffer without waiting, so that the next buffer is encoded meanwhile.
      const flush = async () => {
        await writing;
        const piece = out.exchange();
        checksum = crc32c(piece, checksum);
        writing = heard(created.write(piece));
      };
      out.raw(headerBytes({ kind, writer: revision, writtenAt }));
      for (const _ of encode(out)) await flush();
      await flush();
      out.u32(checksum);
      await writing;
      await created.write(out.written());
      await created.sync();
    } finally {
      created.close();
    }
    await directory.rename(temporary, file);
  } catch (error) {
    // Ignore a failure to remove the temporary file. Nothing reads it, and the next start removes
    // it.
    await directory.remove(temporary).catch(() => undefined);
    throw error;
  }
  await names.sync();
}
