/** The channels in the snapshots of a memory provider, as they were at its last clean stop. */
import { Buffer } from "node:buffer";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import { withoutDeadLetterSuffix } from "../../topics/dead_letter.ts";
import { StorageFailure } from "../contract.ts";
import type { Offset, StoredRecord } from "../record.ts";
import { ChannelFile, type IndexedChannel } from "../snapshot/channel_file.ts";
import { decodeSessions } from "../snapshot/encoding/decode.ts";
import { openFile } from "../snapshot/encoding/file_header.ts";
import { channelFile, channelOfFile, SESSIONS_FILE } from "../snapshot/files/file_names.ts";
import { FileKind, SnapshotFault } from "../snapshot/encoding/format.ts";
import {
  type ChannelCounters,
  type ChannelData,
  isOwnStore,
  type RecordSelection,
} from "./channel_data.ts";

/** Where each value lies in its file. The key has a character for each byte of the topic. */
type ValuePlaces = Map<string, readonly [start: number, end: number]>;

export class SnapshotChannels implements ChannelData {
  savedAt: Nanoseconds | undefined;
  readonly #opened = new Map<string, ChannelFile>();
  readonly #values = new Map<string, ValuePlaces>();

  /** @param files the names of the files in the directory */
  constructor(private readonly path: string, private readonly files: readonly string[]) {}

  names(): Promise<string[]> {
    const channels = this.files.flatMap((file) => {
      const name = channelOfFile(file);
      return name === undefined || isOwnStore(name) ? [] : this.#open(file).channels;
    });
    return Promise.resolve(channels.map(({ name }) => name).sort());
  }

  channel(name: string): Promise<ChannelCounters | undefined> {
    return Promise.resolve(this.#find(name)?.[1]);
  }

  contents({ name }: ChannelCounters) {
    return Promise.resolve(this.#find(name)![1].contents);
  }

  positions({ name }: ChannelCounters) {
    return Promise.resolve(this.#find(name)![1].positions);
  }

  countValues({ name }: ChannelCounters, from: Offset): Promise<number> {
    const pages = this.#blocks(name, { from, end: Infinity });
    return Promise.resolve(pages.reduce((sum, page) => sum + page.length, 0));
  }

  subscriptions(): Promise<[string, string][]> {
    if (!this.files.includes(SESSIONS_FILE)) return Promise.resolve([]);
    const { sessions } = this.#reading(SESSIONS_FILE, (path) => {
      const { body, format } = openFile(Deno.readFileSync(path), FileKind.Sessions);
      return decodeSessions(body, format);
    });
    return Promise.resolve(
      sessions.flatMap(({ record: { clientId, subscriptions } }) =>
        subscriptions.map(({ filter }): [string, string] => [clientId, filter])
      ),
    );
  }

  async *pages({ name, kind }: ChannelCounters, selection: RecordSelection) {
    if (kind !== "latest") return yield* this.#blocks(name, selection);
    const places = this.#places(name);
    for (const key of [...places.keys()].sort()) {
      const value = this.#valueAt(name, places.get(key)!);
      if (value.offset >= selection.from && value.offset < selection.end) yield [value];
    }
  }

  *#blocks(name: string, { from, end }: RecordSelection, since = 0n): Generator<StoredRecord[]> {
    const [file, channel] = this.#find(name)!;
    for (const block of channel.blocks) {
      if (block.first >= end) return;
      if (block.last < from || block.newest < since) continue;
      const records = Array.from(file.records(channel, block.start, block.end), ([each]) => each);
      yield records.filter(({ offset }) => offset >= from && offset < end);
    }
  }

  firstAtOrAfter({ name, next }: ChannelCounters, time: Nanoseconds, from: Offset) {
    const records = this.#blocks(name, { from, end: next }, time).flatMap((page) => page);
    return Promise.resolve(
      records.find(({ message }) => message.timestamp >= time)?.offset ?? next,
    );
  }

  value(channel: string, topic: string): Promise<StoredRecord | undefined> {
    const place = this.#find(channel) && this.#places(channel).get(keyOf(topic));
    return Promise.resolve(place && this.#valueAt(channel, place));
  }

  #valueAt(name: string, [start, end]: readonly [number, number]): StoredRecord {
    const [file, channel] = this.#find(name)!;
    return file.records(channel, start, end).next().value[0];
  }

  #places(name: string): ValuePlaces {
    let places = this.#values.get(name);
    if (places !== undefined) return places;
    this.#values.set(name, places = new Map());
    const [file, channel] = this.#find(name)!;
    for (const block of channel.blocks) {
      for (const [{ message }, start, end] of file.records(channel, block.start, block.end)) {
        places.set(keyOf(message.topic), [start, end]);
      }
    }
    return places;
  }

  /** Dead letters are in the file of their queue. */
  #find(name: string): [ChannelFile, IndexedChannel] | undefined {
    const queue = withoutDeadLetterSuffix(name);
    const fileName = [name, queue].map(channelFile).find((file) => this.files.includes(file));
    const file = fileName === undefined ? undefined : this.#open(fileName);
    const channel = file?.channels.find((each) => each.name === name);
    return channel && [file!, channel];
  }

  #open(name: string): ChannelFile {
    let file = this.#opened.get(name);
    if (file !== undefined) return file;
    this.#opened.set(name, file = this.#reading(name, (path) => new ChannelFile(path)));
    if (file.writtenAt > (this.savedAt ?? 0n)) this.savedAt = file.writtenAt;
    return file;
  }

  #reading<T>(file: string, read: (path: string) => T): T {
    try {
      return read(`${this.path}/${file}`);
    } catch (error) {
      if (!(error instanceof SnapshotFault)) throw error;
      throw new StorageFailure("failed", `${file} ${error.message}`, { cause: error });
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    for (const file of this.#opened.values()) file[Symbol.dispose]();
    return Promise.resolve();
  }
}

function keyOf(topic: string): string {
  return Buffer.from(topic).toString("latin1");
}
