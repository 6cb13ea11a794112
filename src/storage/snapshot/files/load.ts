import type { Nanoseconds } from "../../../platform/time/clock.ts";
import { errorText, type Log } from "../../../platform/log/log.ts";
import {
  BROADCAST_LOG,
  type GroupImage,
  type SessionImage,
  StorageFailure,
  type StoreSpec,
} from "../../contract.ts";
import type { ChannelSnapshot } from "../../memory/state.ts";
import { withoutSessionCursors } from "../../sessions/readers.ts";
import { unfinishedSnapshots } from "../../opening/unfinished.ts";
import { decodeChannels, decodeManifest, decodeSessions } from "../encoding/decode.ts";
import type { SnapshotDirectory } from "./directory.ts";
import { moment, openFile } from "../encoding/file_header.ts";
import {
  type ChannelsFile,
  channelsFiles,
  isSnapshotFile,
  isTemporaryFile,
  LOCK_FILE,
  LOG_FILE,
  LONGEST_FILE_NAME,
  MANIFEST_FILE,
  SESSIONS_FILE,
} from "./file_names.ts";
import { FileKind, type Header, SnapshotFault } from "../encoding/format.ts";
import { checkChannel, joinSessions, type LoadedLog } from "../encoding/consistency.ts";

/** What the manifest, which is written before the snapshots, says about the last shutdown. */
interface LastStop {
  readonly at: Nanoseconds;
  /** The channels of each file. Undefined if the manifest is missing or unreadable. */
  readonly files: ReadonlyMap<string, readonly string[]> | undefined;
}

export interface LoadedSnapshot {
  readonly sessions: readonly SessionImage[];
  readonly groups: readonly GroupImage[];
  /**
   * The number of holds dropped from files that the last shutdown did not rewrite. Their clients
   * may have reused the packet ids since.
   */
  readonly abandonedHolds: number;
  /** The time of the last shutdown, or 0n if there are no snapshots. */
  readonly lastStop: Nanoseconds;
}

/**
 * Loads the snapshot files in a directory at startup. A damaged file that holds messages makes the
 * start fail. A damaged manifest causes only a warning, because it is just the list of the files.
 */
export class SnapshotLoader {
  #abandonedHolds = 0;

  constructor(
    private readonly provider: string,
    private readonly directory: SnapshotDirectory,
    private readonly log: Log,
  ) {}

  /**
   * The payloads given to `restore` share the memory of the loaded file. After a StorageFailure,
   * the caller must discard the channels restored so far.
   */
  async load(
    stores: readonly StoreSpec[],
    restore: (state: ChannelSnapshot) => void,
  ): Promise<LoadedSnapshot> {
    const files = channelsFiles(stores);
    await this.#checkNames(files);
    const names = await this.#attempt(this.directory.path, this.directory.list());
    const unfinished = unfinishedSnapshots(this.directory.path, names);
    if (unfinished !== undefined) throw this.#failure(unfinished);
    const present = new Set(names);
    for (const name of present) {
      if (isTemporaryFile(name)) await this.#attempt(name, this.directory.remove(name));
    }
    const last = await this.#lastStop(present);
    let sessionLog: LoadedLog | undefined;
    for (const file of files) {
      for (const state of await this.#channels(file, last)) {
        if (state.name === BROADCAST_LOG) sessionLog = state;
        restore(withoutSessionCursors(state));
      }
    }
    const sessions = files.some(({ file }) => file === LOG_FILE)
      ? await this.#sessions(last, sessionLog)
      : { sessions: [], groups: [] };
    return { ...sessions, abandonedHolds: this.#abandonedHolds, lastStop: last.at };
  }

  async #checkNames(files: readonly ChannelsFile[]): Promise<void> {
    const byFoldedName = new Map<string, ChannelsFile>();
    for (const file of files) {
      const { channel } = file.stores[0];
      if (file.file.length > LONGEST_FILE_NAME) {
        throw this.#failure(
          `channel ${channel} has a snapshot file name of ${file.file.length} bytes, ` +
            `and ${LONGEST_FILE_NAME} fit`,
        );
      }
      const folded = file.file.toLowerCase();
      const same = byFoldedName.get(folded);
      byFoldedName.set(folded, file);
      if (same === undefined || !await this.#ignoresCase()) continue;
      throw this.#failure(
        `channels ${same.stores[0].channel} and ${channel} differ in letter case alone, ` +
          `and ${this.directory.path} has one file for both; rename one`,
      );
    }
  }

  /** Tests with the lock file, which is created before loading starts. */
  #ignoresCase(): Promise<boolean> {
    return this.#attempt(this.directory.path, this.directory.ignoresCase(LOCK_FILE));
  }

  async #lastStop(present: ReadonlySet<string>): Promise<LastStop> {
    const snapshots = [...present].filter(isSnapshotFile);
    const warn = (why: string) =>
      this.log.warn("the manifest of the last stop cannot be read", {
        provider: this.provider,
        file: this.#path(MANIFEST_FILE),
        error: why,
      });
    const bytes = await this.#attempt(MANIFEST_FILE, this.directory.read(MANIFEST_FILE));
    if (bytes === undefined) {
      if (snapshots.length > 0) warn("there is none beside the snapshots");
    } else {
      try {
        const { header, body, format } = openFile(bytes, FileKind.Manifest);
        const files = new Map(
          decodeManifest(body, format).map(({ file, channels }) => [file, channels]),
        );
        return { at: header.writtenAt, files };
      } catch (error) {
        if (!(error instanceof SnapshotFault)) throw error;
        warn(`it ${error.message}`);
      }
    }
    const read = (name: string) => this.#attempt(name, this.directory.read(name));
    return { at: await newestWrite(snapshots, read), files: undefined };
  }

  async #channels({ file, stores }: ChannelsFile, last: LastStop): Promise<ChannelSnapshot[]> {
    const names = stores.map(({ channel }) => channel);
    // Do not pack the broadcast log: its records are removed in any order, and sessions are checked
    // against them.
    const decode = (body: Uint8Array, format: number) =>
      decodeChannels(body, (name) => name !== BROADCAST_LOG, format);
    const whole = await this.#whole(file, FileKind.Channels, names, last, decode);
    if (whole === undefined) return [];
    const { header, content } = whole;
    try {
      if (!content.some(({ name }) => name === names[0])) {
        const found = content.map(({ name }) => name).join(", ");
        throw new SnapshotFault(`holds ${found || "no channel"}, not ${names[0]}`);
      }
      const channels: ChannelSnapshot[] = [];
      for (const { channel, kind } of stores) {
        const state = content.find(({ name }) => name === channel);
        if (state === undefined) continue;
        if (state.kind !== kind) {
          throw new SnapshotFault(otherKind(channel, state.kind, kind));
        }
        checkChannel(state);
        channels.push(header.writtenAt < last.at ? this.#withoutHolds(file, state) : state);
      }
      return channels;
    } catch (error) {
      throw this.#refusal(file, error);
    }
  }

  #withoutHolds(file: string, state: ChannelSnapshot): ChannelSnapshot {
    const { length } = state.holds;
    if (length === 0) return state;
    this.#abandonedHolds += length;
    this.log.warn(
      "dropped the unfinished QoS 2 publishes of a snapshot that is older than the last stop",
      {
        provider: this.provider,
        file: this.#path(file),
        channel: state.name,
        holds: length,
      },
    );
    return { ...state, holds: [] };
  }

  async #sessions(
    last: LastStop,
    log: LoadedLog | undefined,
  ): Promise<Pick<LoadedSnapshot, "sessions" | "groups">> {
    const whole = await this.#whole(SESSIONS_FILE, FileKind.Sessions, [], last, decodeSessions);
    if (whole === undefined) return { sessions: [], groups: [] };
    try {
      if (log === undefined) {
        throw new SnapshotFault(
          `has lost its log: there is no ${LOG_FILE} beside it; restore that file, ` +
            "or remove this one to start without its sessions",
        );
      }
      const { sessions, ended } = joinSessions(whole.content.sessions, log);
      if (ended > 0) {
        this.log.info("deleted stored sessions whose data was incomplete", {
          provider: this.provider,
          sessions: ended,
        });
      }
      return { sessions, groups: whole.content.groups };
    } catch (error) {
      throw this.#refusal(SESSIONS_FILE, error);
    }
  }

  /** Returns undefined if the file does not exist. */
  async #whole<T>(
    file: string,
    kind: FileKind,
    channels: readonly string[],
    last: LastStop,
    decode: (body: Uint8Array, format: number) => T,
  ): Promise<{ readonly header: Header; readonly content: T } | undefined> {
    const fields = {
      provider: this.provider,
      file: this.#path(file),
      ...(channels.length > 0 && { channels: channels.join(",") }),
    };
    const bytes = await this.#attempt(file, this.directory.read(file));
    if (bytes === undefined) {
      if (last.files?.has(file)) {
        this.log.warn("a file of the last stop is missing: what it kept is lost", fields);
      }
      return undefined;
    }
    let opened: ReturnType<typeof openFile>;
    let content: T;
    try {
      opened = openFile(bytes, kind);
      content = decode(opened.body, opened.format);
    } catch (error) {
      throw this.#refusal(file, error);
    }
    const { header } = opened;
    const timed = { ...fields, written_at: moment(header.writtenAt), stopped_at: moment(last.at) };
    if (header.writtenAt < last.at && last.files?.has(file) === false) {
      this.log.info(
        "loaded the old snapshot of a channel that was not configured in the last run",
        timed,
      );
    } else if (header.writtenAt < last.at) {
      this.log.warn(
        "a snapshot is older than the last stop, which did not write it; the newer data is lost",
        timed,
      );
    } else if (header.writtenAt > last.at) {
      this.log.warn("a snapshot is newer than the manifest, which was not written", timed);
    }
    return { header, content };
  }

  async #attempt<T>(what: string, call: Promise<T>): Promise<T> {
    try {
      return await call;
    } catch (error) {
      const path = what === this.directory.path ? what : this.#path(what);
      throw this.#failure(`${path} cannot be read: ${errorText(error)}`, error);
    }
  }

  #refusal(file: string, error: unknown): unknown {
    if (!(error instanceof SnapshotFault)) return error;
    return this.#failure(`snapshot ${this.#path(file)} ${error.message}`, error);
  }

  #failure(message: string, cause?: unknown): StorageFailure {
    return new StorageFailure("failed", `storage provider "${this.provider}": ${message}`, {
      cause,
    });
  }

  #path(file: string): string {
    return `${this.directory.path}/${file}`;
  }
}

export function otherKind(channel: string, stored: string, configured: string): string {
  return `holds channel ${channel} as ${stored}, and it is configured as ${configured}`;
}

/** Without a manifest, the newest undamaged file gives the time of the last shutdown. */
export async function newestWrite(
  files: readonly string[],
  read: (file: string) => Promise<Uint8Array | undefined>,
): Promise<Nanoseconds> {
  let newest: Nanoseconds = 0n;
  for (const file of files) {
    const bytes = await read(file);
    if (bytes === undefined) continue;
    try {
      const { writtenAt } = openFile(bytes, undefined).header;
      if (writtenAt > newest) newest = writtenAt;
    } catch (error) {
      // The damage is reported when the file's channels are read.
      if (!(error instanceof SnapshotFault)) throw error;
    }
  }
  return newest;
}
