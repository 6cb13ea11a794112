import { DEAD_LETTER_SUFFIX } from "../../topics/dead_letter.ts";
import { BROADCAST_LOG, type StoreSpec } from "../contract.ts";

export const MANIFEST_FILE = "saguin.manifest";
export const LOG_FILE = "saguin.broadcast";
export const SESSIONS_FILE = "saguin.sessions";
export const LOCK_FILE = "saguin.lock";
const CHANNEL_SUFFIX = ".snapshot";
const TEMPORARY_SUFFIX = ".tmp";

/** The longest file name that every filesystem in use takes. */
export const LONGEST_FILE_NAME = 255;

const SAFE = /^[A-Za-z0-9_-]*$/;

/**
 * The file of a channel: every other byte than `A-Z a-z 0-9 - _` becomes `%XX`, the percent sign and
 * the dot included, so that no name is hidden or leads out of the directory, whatever it is.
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

/** Where a file is written before it takes its name. No longer than that name is. */
export function temporaryFile(file: string): string {
  if (!file.endsWith(CHANNEL_SUFFIX)) return file + TEMPORARY_SUFFIX;
  return file.slice(0, -CHANNEL_SUFFIX.length) + TEMPORARY_SUFFIX;
}

/** Whether a name in the directory is one that `temporaryFile` gives. */
export function isTemporaryFile(name: string): boolean {
  if (!name.endsWith(TEMPORARY_SUFFIX)) return false;
  const stem = name.slice(0, -TEMPORARY_SUFFIX.length);
  if (stem === MANIFEST_FILE || stem === LOG_FILE || stem === SESSIONS_FILE) return true;
  return /^(?:[A-Za-z0-9_-]|%[0-9A-F]{2})+$/.test(stem);
}

/** Whether a name in the directory is that of a file with records or sessions in it. */
export function isSnapshotFile(name: string): boolean {
  return name === LOG_FILE || name === SESSIONS_FILE || name.endsWith(CHANNEL_SUFFIX);
}

/** One file of channels, and the stores that it keeps. */
export interface ChannelsFile {
  readonly file: string;
  readonly stores: readonly StoreSpec[];
}

/**
 * The files of a provider that is opened with `stores`: one per channel, a queue's with its dead-letter
 * channel in it, and the broadcast log under its own name. Sorted by name.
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
