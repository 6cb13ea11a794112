import { removeIfThere } from "../../../platform/files.ts";
import type { StorageImage, StorageImport } from "../../contract.ts";
import { withSessionCursors } from "../../sessions/readers.ts";
import type { SnapshotDirectory } from "../../snapshot/files/directory.ts";
import {
  type ChannelsFile,
  channelsFiles,
  LOCK_FILE,
  LOG_FILE,
  LONGEST_FILE_NAME,
} from "../../snapshot/files/file_names.ts";
import { SnapshotWriter, type Stamp } from "../../snapshot/files/save.ts";
import { refusal } from "../steps/places.ts";

/** Imports into an empty snapshot directory. As at a shutdown, the manifest is written first. */
export class SnapshotImport implements StorageImport {
  readonly #writer: SnapshotWriter;
  #begun = false;
  /** The first channel of each written file, by lower-case name, to detect clashes of case. */
  readonly #written = new Map<string, string>();

  constructor(
    private readonly directory: SnapshotDirectory,
    private readonly files: readonly ChannelsFile[],
    stamp: Stamp,
  ) {
    this.#writer = new SnapshotWriter(directory, stamp);
  }

  async write({ channels, sessions, groups }: StorageImage): Promise<void> {
    const [{ file }] = channelsFiles(channels.map(({ name, kind }) => ({ channel: name, kind })));
    await this.#checkName(file, channels[0].name);
    if (!this.#begun) await this.#writer.manifest(this.files);
    this.#begun = true;
    await this.#writer.channels(file, channels.map((each) => withSessionCursors(each, sessions)));
    if (file === LOG_FILE) {
      try {
        await this.#writer.sessions(sessions, groups);
      } catch (error) {
        removeIfThere(`${this.directory.path}/${LOG_FILE}`);
        throw error;
      }
    }
    this.#written.set(file.toLowerCase(), channels[0].name);
  }

  /** Each file was flushed when it was written. */
  finish(): Promise<void> {
    return Promise.resolve();
  }

  async #checkName(file: string, channel: string): Promise<void> {
    const other = this.#written.get(file.toLowerCase());
    if (other !== undefined && await this.directory.ignoresCase(LOCK_FILE)) {
      throw refusal(
        `${this.directory.path} has one file for channels ${other} and ${channel}, which differ in ` +
          `letter case alone; channel ${channel} is not moved`,
      );
    }
    if (file.length > LONGEST_FILE_NAME) {
      throw refusal(
        `channel ${channel} has a snapshot file name of ${file.length} bytes, ` +
          `and ${LONGEST_FILE_NAME} fit; it is not moved`,
      );
    }
  }
}
