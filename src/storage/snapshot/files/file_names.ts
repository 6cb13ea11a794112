import { percentDecoded } from "../../../platform/text/decoding.ts";
import { DEAD_LETTER_SUFFIX } from "../../../topics/dead_letter.ts";
import { BROADCAST_LOG, type StoreSpec } from "../../contract.ts";

export const MANIFEST_FILE = "saguin.manifest";
export const LOG_FILE = "saguin.broadcast";
export const SESSIONS_FILE = "saguin.sessions";
export const LOCK_FILE = "saguin.lock";
/** Exists from the loading of sessions until they are saved again. Like the lock, it holds no data. */
export const IN_USE_FILE = "saguin.lock.in-use";
const CHANNEL_SUFFIX = ".snapshot";
const TEMPORARY_SUFFIX = ".tmp";

/** In bytes. All common file systems support this length. */
export const LONGEST_FILE_NAME = 255;

const SAFE = /^[A-Za-z0-9_-]*$/;

/**
 * Every byte except `A-Z a-z 0-9 - _` is encoded as `%XX`, including `%` and `.`. A channel name
 * therefore cannot produce a hidden file or a path outside the directory.
 */
export function channelFile(channel: string): string {
  if (SAFE.test(channel)) return channel + CHANNEL_SUFFIX;
  let encoded = "";
  for (const byte of new TextEncoder().encode(channel)) {
    const text = String.fromCharCode(byte);
    encoded += SAFE.test(text) ? text : "%" + byte.toString(16).toUpperCase().padStart(2, "0");
  }
  return encoded + CHANNEL_SUFFIX;
}

/** Returns undefined if `channelFile` gives no channel this file. */
export function channelOfFile(file: string): string | undefined {
  const channel = percentDecoded(file.slice(0, -CHANNEL_SUFFIX.length));
  return channel !== undefined && channelFile(channel) === file ? channel : undefined;
}

/** A channel's suffix is replaced, because appending to it could make the name too long. */
export function temporaryFile(file: string): string {
  if (!file.endsWith(CHANNEL_SUFFIX)) return file + TEMPORARY_SUFFIX;
  return file.slice(0, -CHANNEL_SUFFIX.length) + TEMPORARY_SUFFIX;
}

export function isTemporaryFile(name: string): boolean {
  if (!name.endsWith(TEMPORARY_SUFFIX)) return false;
  const stem = name.slice(0, -TEMPORARY_SUFFIX.length);
  if (stem === MANIFEST_FILE || stem === LOG_FILE || stem === SESSIONS_FILE) return true;
  return /^(?:[A-Za-z0-9_-]|%[0-9A-F]{2})+$/.test(stem);
}

/** Returns true if `name` is a snapshot file that holds records or sessions. */
export function isSnapshotFile(name: string): boolean {
  return name === LOG_FILE || name === SESSIONS_FILE || name.endsWith(CHANNEL_SUFFIX);
}

export interface ChannelsFile {
  readonly file: string;
  readonly stores: readonly StoreSpec[];
}

/**
 * Returns the files sorted by name. Each channel has its own file, except that a queue shares one
 * with its dead-letter channel. The broadcast log's file has a fixed name.
 */
export function channelsFiles(stores: readonly StoreSpec[]): readonly ChannelsFile[] {
  const queues = new Set<string>();
  for (const { channel, kind } of stores) if (kind === "queue") queues.add(channel);
  const files = new Map<string, StoreSpec[]>();
  for (const spec of stores) {
    const file = spec.channel === BROADCAST_LOG
      ? LOG_FILE
      : channelFile(queueOf(spec, queues) ?? spec.channel);
    const kept = files.get(file);
    if (kept === undefined) files.set(file, [spec]);
    else if (spec.kind === "queue") kept.unshift(spec);
    else kept.push(spec);
  }
  return [...files].map(([file, stores]) => ({ file, stores }))
    .sort((a, b) => a.file < b.file ? -1 : 1);
}

function queueOf({ channel, kind }: StoreSpec, queues: ReadonlySet<string>): string | undefined {
  if (kind !== "append" || !channel.endsWith(DEAD_LETTER_SUFFIX)) return undefined;
  const queue = channel.slice(0, -DEAD_LETTER_SUFFIX.length);
  return queues.has(queue) ? queue : undefined;
}
