import type {
  AppendStore,
  LatestStore,
  Provider,
  PublishRow,
  QueueStore,
} from "../../../src/storage/contract.ts";
import { recordSize, type StoredRecord } from "../../../src/storage/record.ts";

const ROWS = { append: "append", latest: "set", queue: "enqueue" } as const;

/** Releases a hold into its own store, as the broker does; undefined when nothing is held. */
export async function released(
  provider: Provider,
  store: AppendStore | LatestStore | QueueStore,
  clientId: string,
  packetId: number,
  stored?: (record: StoredRecord) => void,
): Promise<StoredRecord | undefined> {
  const message = await store.held(clientId, packetId);
  if (message === undefined) return undefined;
  const row = { kind: ROWS[store.kind], store, message, offset: 0 } as PublishRow;
  return await new Promise((resolve, reject) =>
    provider.submit({
      rows: [{ kind: "release", store, clientId, packetId, offset: 0 }, row],
      bytes: recordSize(message),
      settled: (failure) => {
        if (failure !== undefined) return reject(failure);
        stored?.({ offset: row.offset, message });
        resolve({ offset: row.offset, message });
      },
    })
  );
}
