/** Reads, rewrites and removes the snapshots of channels that a memory provider has not opened. */
import { errorText } from "../../platform/log/log.ts";
import { isOwnStore } from "../channels/channel_data.ts";
import type { StoreSpec } from "../contract.ts";
import type { ChannelSnapshot } from "../memory/state.ts";
import type { StoredChannelSummary } from "../opening/unconfigured.ts";
import { ChannelFile } from "./channel_file.ts";
import { checkChannel } from "./encoding/consistency.ts";
import { decodeChannels, decodeManifest } from "./encoding/decode.ts";
import type { SnapshotDirectory } from "./files/directory.ts";
import { openFile } from "./encoding/file_header.ts";
import { channelFile, channelOfFile, MANIFEST_FILE } from "./files/file_names.ts";
import { FileKind, SnapshotFault } from "./encoding/format.ts";
import { inOffsetOrder, SnapshotWriter } from "./files/save.ts";

export async function unconfiguredSnapshots(
  directory: SnapshotDirectory,
  configured: readonly StoreSpec[],
): Promise<StoredChannelSummary[]> {
  const found: StoredChannelSummary[] = [];
  for (const file of (await directory.list()).toSorted()) {
    const name = channelOfFile(file);
    if (name === undefined || isOwnStore(name)) continue;
    if (configured.some(({ channel }) => channel === name)) continue;
    try {
      using opened = new ChannelFile(`${directory.path}/${file}`, true);
      const stores = opened.channels.map(({ name, kind, contents }) => (
        { channel: name, kind, entries: contents.records }
      ));
      found.push({ name, stores });
    } catch (error) {
      found.push({ name, stores: [], fault: `snapshot ${file}: ${errorText(error)}` });
    }
  }
  return found;
}

async function readChannels(directory: SnapshotDirectory, name: string) {
  const file = channelFile(name);
  try {
    const bytes = await directory.read(file);
    if (bytes === undefined) throw new SnapshotFault("is missing");
    const { header, body, format } = openFile(bytes, FileKind.Channels);
    const channels = decodeChannels(body, () => true, format);
    for (const channel of channels) checkChannel(channel);
    return { header, channels };
  } catch (error) {
    if (!(error instanceof SnapshotFault)) throw error;
    throw new Error(`snapshot ${directory.path}/${file} ${error.message}`, { cause: error });
  }
}

/**
 * The file keeps its time, which tells a later start to which stop it belongs.
 * @param change returns undefined to leave the file as it is
 */
export async function rewriteSnapshot(
  directory: SnapshotDirectory,
  name: string,
  revision: string,
  change: (channels: ChannelSnapshot[]) => Promise<readonly ChannelSnapshot[] | undefined>,
): Promise<void> {
  const { header: { writtenAt }, channels } = await readChannels(directory, name);
  const changed = await change(channels);
  if (changed === undefined) return;
  const inOrder = channels.map((old) => inOffsetOrder(changed.find((c) => c.name === old.name)!));
  await new SnapshotWriter(directory, { writtenAt, revision }).channels(channelFile(name), inOrder);
}

/** The manifest forgets the file first, or a start would report the file as lost. */
export async function removeSnapshot(
  directory: SnapshotDirectory,
  name: string,
  revision: string,
): Promise<void> {
  const file = channelFile(name);
  const manifest = await readManifest(directory);
  if (manifest?.entries.some((entry) => entry.file === file)) {
    await new SnapshotWriter(directory, { writtenAt: manifest.writtenAt, revision })
      .manifestOf(manifest.entries.filter((entry) => entry.file !== file));
  }
  if ((await directory.list()).includes(file)) await directory.remove(file);
  await directory.sync();
}

/** Returns undefined if it is missing or damaged, which the start has reported. */
async function readManifest(directory: SnapshotDirectory) {
  const bytes = await directory.read(MANIFEST_FILE);
  if (bytes === undefined) return undefined;
  try {
    const { header: { writtenAt }, body, format } = openFile(bytes, FileKind.Manifest);
    return { writtenAt, entries: decodeManifest(body, format) };
  } catch (error) {
    if (error instanceof SnapshotFault) return undefined;
    throw error;
  }
}
