/** `--import --channel`: loads an export into a channel of a stopped broker. */
import { existsSync } from "node:fs";
import type { ChannelConfiguration, Configuration } from "../../config/configuration.ts";
import { reason } from "../../config/walk.ts";
import { ImportStopped } from "../../import/reading.ts";
import { RecordAdmission } from "../../import/records/admission.ts";
import { ImportBatches } from "../../import/records/batches.ts";
import { RecordFile } from "../../import/records/file.ts";
import { findKnownLines, type KnownLines } from "../../import/records/known_lines.ts";
import { placeRecipients } from "../../import/records/positions.ts";
import { ImportRecipients } from "../../import/records/recipients.ts";
import type { EarlierRecords } from "../../import/records/retention.ts";
import { demandRoom, maxBytesOf, storeBatch } from "../../import/records/storing.ts";
import {
  type ImportTarget,
  inspectedTarget,
  openTarget,
  storeOf,
} from "../../import/records/target.ts";
import { visible } from "../../platform/text/visible.ts";
import type { ChannelData } from "../../storage/channels/channel_data.ts";
import { openChannels, sourceError } from "../../storage/channels/open.ts";
import { type Provider, StorageFailure, StorageHeld } from "../../storage/contract.ts";
import { IMPORTED_LINES } from "../../storage/notes/broker_kinds.ts";
import { removeUnsavedNotes } from "../../storage/notes/imported_lines.ts";
import { forgetChannelNotes } from "../../storage/notes/of_channel.ts";
import { FIRST_OFFSET, recordSize } from "../../storage/record.ts";
import type { ChannelImportCommand } from "../import_arguments.ts";
import type { Dependencies } from "../main.ts";
import { isFileError } from "../storage/file_error.ts";
import { ProgressLine } from "../storage/progress_line.ts";
import { pathOf, withSqliteSettings, withStorage } from "../storage/stopped_storage.ts";
import { ImportSummary } from "./import_summary.ts";
import { readersOf } from "./readers.ts";

export async function importChannel(
  { from, channel: name, isDryRun, hasNoOverlap }: ChannelImportCommand,
  configuration: Configuration,
  on: Dependencies,
): Promise<number> {
  const line = new ProgressLine(on.stderr, Deno.stderr.isTerminal());
  const channel = configuration.channels.find((each) => each.name === name);
  if (channel === undefined) {
    const known = configuration.channels.map((each) => each.name).join(", ") || "none";
    line.say(`the configuration has no channel ${name}; it has ${known}`);
    return 1;
  }
  const settings = configuration.storage.providers.get(channel.storage)!;
  if (settings.type === "memory" && settings.snapshotDir === undefined) {
    line.say(`channel ${name} is in memory without a snapshot_dir, so it would keep nothing`);
    return 1;
  }
  const file = new RecordFile(from, new RecordAdmission(configuration, channel));
  const progress = (text: string) => line.show(text);
  let work: ChannelImport | undefined;
  try {
    await file.check((fault) => line.say(`${from}: ${fault}`), progress);
    work = new ChannelImport(configuration, channel, file, hasNoOverlap, progress);
    const sentences = isDryRun ? await work.dryRun() : await work.run(on);
    line.clear();
    on.stdout(sentences.map((text) => `${visible(text)}\n`).join(""));
    return 0;
  } catch (error) {
    if (error instanceof StorageFailure) {
      line.say(
        error.message + (error instanceof StorageHeld ? "; stop the broker for the import" : ""),
      );
    } else if (error instanceof ImportStopped) line.say(`${from}: ${error.message}`);
    else if (isFileError(error)) line.say(`${from}: ${reason(error)}`);
    else throw error;
    if (!isDryRun && work?.summary.records) {
      line.say("some records may be stored; the next import of this file adds only the rest");
    }
    return 1;
  }
}

class ChannelImport {
  readonly summary: ImportSummary;

  constructor(
    private readonly configuration: Configuration,
    private readonly channel: ChannelConfiguration,
    private readonly file: RecordFile,
    private readonly hasNoOverlap: boolean,
    private readonly progress: (text: string) => void,
  ) {
    this.summary = new ImportSummary(configuration, channel, file.records);
  }

  async dryRun(): Promise<string[]> {
    const { configuration, channel, summary } = this;
    const subscriptions = await this.#subscriptions();
    return await this.#inspecting(channel.storage, async (data) => {
      const earlier = await this.#storedIn(data);
      const readers = earlier.data === undefined ? [] : await readersOf(earlier.data, earlier);
      const groups = readers.flatMap(({ kind, name }) => kind === "group" ? name : []);
      const recipients = new ImportRecipients(configuration, channel, subscriptions, groups);
      const target = inspectedTarget(data, earlier);
      const known = await this.#knownLines(target);
      const batches = new ImportBatches(this.file, channel, target, known, false);
      for await (const { messages } of batches.all(this.#showing("tried"))) {
        summary.add(messages);
        recipients.add(messages);
      }
      demandRoom(channel, earlier.bytes, summary.bytes);
      return [
        ...summary.outcome("Would import", batches),
        ...summary.records === 0 ? [] : recipients.sentences(),
        ...await summary.consequences(earlier),
      ];
    });
  }

  async run(on: Dependencies): Promise<string[]> {
    const { configuration, channel, summary } = this;
    const recipients = new ImportRecipients(configuration, channel, await this.#subscriptions());
    let stored!: Awaited<ReturnType<ChannelImport["store"]>>;
    await withStorage(
      // An import never reads while it writes, so threads for reading would only take memory.
      withSqliteSettings(configuration, { readConnections: 0 }),
      channel.storage,
      on,
      async (provider) => {
        stored = await this.store(provider, recipients);
        this.progress("saving");
      },
    );
    const outcome = summary.outcome("Imported", stored.batches);
    try {
      const after = (data?: ChannelData) => summary.consequences({ ...stored.earlier, data });
      return [...outcome, ...await this.#inspecting(channel.storage, after)];
    } catch (error) {
      if (!(error instanceof StorageFailure)) throw error;
      return [...outcome, `What retention deletes of them is not known: ${error.message}`];
    }
  }

  private async store(provider: Provider, recipients: ImportRecipients) {
    const { channel, file, summary } = this;
    await provider.addStores([{ channel: IMPORTED_LINES.store, kind: "latest" }]);
    // A repeat recognises a note without its records, but not records without their note.
    provider.saveFirst?.(IMPORTED_LINES.store);
    const store = storeOf(provider, channel);
    const floor = store.floor();
    const next = store.next();
    const bytes = store.kind === "latest" ? 0 : store.bytes();
    const target = openTarget(provider, channel);
    const known = await this.#knownLines(target);
    if (bytes + file.bytes > maxBytesOf(channel)) {
      // The file fits after all if enough of it is stored already.
      let added = 0;
      const tried = new ImportBatches(file, channel, target, known, false);
      for await (const { messages } of tried.all(this.#showing("measured"))) {
        for (const message of messages) added += recordSize(message);
      }
      demandRoom(channel, bytes, added);
    }
    // A kill after a drop can leave a memory provider's notes of an earlier channel of this name.
    if (next === FIRST_OFFSET) await forgetChannelNotes(provider, channel.name);
    await removeUnsavedNotes(provider, channel.name, next);
    const batches = new ImportBatches(file, channel, target, known, true);
    for await (const batch of batches.all(this.#showing("imported"))) {
      await placeRecipients(provider, channel, recipients.add(batch.messages), next);
      await storeBatch(provider, channel, batch);
      summary.add(batch.messages);
    }
    const earlier = { name: channel.name, kind: channel.type, floor, next, bytes };
    return { batches, earlier };
  }

  #knownLines(target: ImportTarget): Promise<KnownLines> {
    const { file, channel, hasNoOverlap } = this;
    return findKnownLines(file, channel, target, hasNoOverlap, this.#showing("compared"));
  }

  #subscriptions(): Promise<[clientId: string, filter: string][]> {
    const { storage } = this.configuration.session;
    return this.#inspecting(storage, async (data) => await data?.subscriptions() ?? []);
  }

  #showing(verb: string): (read: number) => void {
    return (read) => this.progress(`${verb} ${read} of ${this.file.records} records`);
  }

  async #storedIn(data: ChannelData | undefined): Promise<EarlierRecords> {
    const { name, type: kind } = this.channel;
    const stored = await data?.channel(name);
    if (stored === undefined) {
      return { name, kind, floor: FIRST_OFFSET, next: FIRST_OFFSET, bytes: 0, data: undefined };
    }
    if (stored.kind !== kind) {
      throw new Error(`channel ${name} is stored as ${stored.kind}, and configured as ${kind}`);
    }
    return { ...stored, bytes: (await data!.contents(stored)).bytes, data };
  }

  /** Reads a provider without its lock. `work` gets undefined if it has no files yet. */
  async #inspecting<T>(storage: string, work: (data?: ChannelData) => Promise<T>): Promise<T> {
    const settings = this.configuration.storage.providers.get(storage)!;
    const place = settings.type === "postgresql" ? settings : pathOf(settings);
    if (place === undefined || typeof place === "string" && !existsSync(place)) return await work();
    try {
      await using data = await openChannels(place);
      return await work(data);
    } catch (cause) {
      const why = cause instanceof ImportStopped ? undefined : sourceError(cause);
      if (why === undefined) throw cause;
      throw new StorageFailure("failed", `storage provider "${storage}": ${why}`, { cause });
    }
  }
}
