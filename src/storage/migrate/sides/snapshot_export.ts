import type { Nanoseconds } from "../../../platform/time/clock.ts";
import { BROADCAST_LOG, type StorageExport, type StorageImage } from "../../contract.ts";
import type { ChannelSnapshot } from "../../memory/state.ts";
import { withoutSessionCursors } from "../../sessions/readers.ts";
import { decodeChannels, decodeManifest, decodeSessions } from "../../snapshot/encoding/decode.ts";
import type { SnapshotDirectory } from "../../snapshot/files/directory.ts";
import { moment, openFile } from "../../snapshot/encoding/file_header.ts";
import {
  isSnapshotFile,
  LOG_FILE,
  MANIFEST_FILE,
  SESSIONS_FILE,
} from "../../snapshot/files/file_names.ts";
import { FileKind, SnapshotFault } from "../../snapshot/encoding/format.ts";
import { newestWrite } from "../../snapshot/files/load.ts";
import { checkChannel, checkFileName, joinSessions } from "../../snapshot/encoding/consistency.ts";
import { unfinishedSnapshots } from "../../opening/unfinished.ts";
import { refusal } from "../steps/places.ts";

/** Exports the data that a stopped broker's memory provider would load at its next start. */
export class SnapshotExport implements StorageExport {
  readonly names: readonly string[];
  /** The files that the manifest lists. */
  readonly #listed = new Set<string>();
  /** From the manifest, or else from the newest snapshot when it is first needed. */
  #stoppedAt: Nanoseconds | undefined;

  private constructor(
    private readonly directory: SnapshotDirectory,
    private readonly present: readonly string[],
    private readonly note: (sentence: string) => void,
  ) {
    this.names = [...new Set(present.map((file) => file === SESSIONS_FILE ? LOG_FILE : file))];
  }

  /** `note` is called with a warning for each missing or outdated file. */
  static async open(
    directory: SnapshotDirectory,
    note: (sentence: string) => void,
  ): Promise<SnapshotExport> {
    const names = await directory.list();
    const unfinished = unfinishedSnapshots(directory.path, names);
    if (unfinished !== undefined) throw refusal(unfinished);
    const present = names.filter(isSnapshotFile).sort();
    const opened = new SnapshotExport(directory, present, note);
    if (present.length > 0) await opened.#readManifest();
    return opened;
  }

  async read(file: string): Promise<StorageImage> {
    if (!this.present.includes(file)) {
      throw refusal(
        `${this.#path(SESSIONS_FILE)} has lost its log: there is no ${LOG_FILE} beside it`,
      );
    }
    const channels = await this.#decode(file, (bytes) => this.#channels(file, bytes));
    if (file !== LOG_FILE) return { channels, sessions: [], groups: [] };
    const log = channels.find(({ name }) => name === BROADCAST_LOG)!;
    const image = { channels: [withoutSessionCursors(log)], sessions: [], groups: [] };
    if (!this.present.includes(SESSIONS_FILE)) return image;
    return await this.#decode(SESSIONS_FILE, (bytes) => {
      const { body, format } = openFile(bytes, FileKind.Sessions);
      const { sessions, groups } = decodeSessions(body, format);
      return { ...image, sessions: joinSessions(sessions, log).sessions, groups };
    });
  }

  async #decode<T>(file: string, decode: (bytes: Uint8Array) => T | Promise<T>): Promise<T> {
    try {
      const bytes = await this.directory.read(file);
      if (bytes === undefined) throw new SnapshotFault("has gone meanwhile");
      return await decode(bytes);
    } catch (error) {
      if (!(error instanceof SnapshotFault)) throw error;
      throw refusal(`${this.#path(file)} ${error.message}`, error);
    }
  }

  async #channels(file: string, bytes: Uint8Array): Promise<ChannelSnapshot[]> {
    const { header, body, format } = openFile(bytes, FileKind.Channels);
    const channels = decodeChannels(body, undefined, format);
    checkFileName(file, channels);
    for (const channel of channels) checkChannel(channel);
    if (this.#listed.has(file) && header.writtenAt < this.#stoppedAt!) {
      this.note(
        `${this.#path(file)} is of ${moment(header.writtenAt)}, before the last stop at ` +
          `${moment(this.#stoppedAt!)}: what came after it is not in it`,
      );
    }
    const holds = channels.reduce((sum, channel) => sum + channel.holds.length, 0);
    if (holds === 0) return channels;
    this.#stoppedAt ??= await newestWrite(this.present, (name) => this.directory.read(name));
    if (header.writtenAt >= this.#stoppedAt) return channels;
    // The broker has run again since this file was written. These QoS 2 exchanges are over, and
    // their packet ids may have been reused.
    this.note(`${this.#path(file)}: ${holds} held QoS 2 publishes stay behind`);
    return channels.map((channel) => ({ ...channel, holds: [] }));
  }

  async #readManifest(): Promise<void> {
    const path = this.#path(MANIFEST_FILE);
    try {
      const bytes = await this.directory.read(MANIFEST_FILE);
      if (bytes === undefined) throw new SnapshotFault("is missing");
      const { header, body, format } = openFile(bytes, FileKind.Manifest);
      const present = new Set(this.present);
      for (const { file, channels } of decodeManifest(body, format)) {
        this.#listed.add(file);
        if (present.has(file)) continue;
        const lost = channels.length > 0 ? `channels ${channels.join(", ")}` : "what it kept";
        this.note(`${this.#path(file)} is missing: ${lost} cannot be moved`);
      }
      this.#stoppedAt = header.writtenAt;
    } catch (error) {
      if (!(error instanceof SnapshotFault)) throw error;
      this.note(`${path} ${error.message}; whether the files are of one stop is not known`);
    }
  }

  #path(file: string): string {
    return `${this.directory.path}/${file}`;
  }
}
