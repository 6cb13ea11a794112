import type { Log } from "../../platform/log/log.ts";
import { StorageFailure, type StoreSpec } from "../contract.ts";
import { demandLockFile } from "../opening/lock.ts";
import { FileDirectory } from "./files/directory.ts";
import { channelFile, LOCK_FILE } from "./files/file_names.ts";
import { otherKind, SnapshotLoader } from "./files/load.ts";

const SILENT: Log = { debug() {}, info() {}, warn() {}, error() {}, enabled: () => false };

export class UntouchedDirectory extends FileDirectory {
  /** A start creates a missing folder. */
  override list(): Promise<readonly string[]> {
    return super.list().catch((error) =>
      error instanceof Deno.errors.NotFound ? [] : Promise.reject(error)
    );
  }

  override remove(): Promise<void> {
    return Promise.resolve();
  }
}

/**
 * Loads the snapshots as a start does, but takes no lock and changes nothing.
 * @param inMemory the stores that this process will write to the folder when it stops
 * @throws the error that the start would fail with
 */
export async function dryRunSnapshots(
  provider: string,
  folder: string,
  stores: readonly StoreSpec[],
  inMemory?: readonly StoreSpec[],
): Promise<void> {
  demandLockFile(`${folder}/${LOCK_FILE}`, provider);
  const onDisk = stores.filter(({ channel, kind }) => {
    const held = inMemory?.find((store) => store.channel === channel)?.kind;
    if (held === undefined || held === kind) return held === undefined;
    const says = `snapshot ${folder}/${channelFile(channel)} ${otherKind(channel, held, kind)}`;
    throw new StorageFailure("failed", `storage provider "${provider}": ${says}`);
  });
  await new SnapshotLoader(provider, new UntouchedDirectory(folder), SILENT).load(onDisk, () => {});
}
