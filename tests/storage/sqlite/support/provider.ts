import { systemClock } from "../../../../src/platform/time/clock.ts";
import { HeapTimers } from "../../../../src/platform/time/timers.ts";
import type {
  AppendStore,
  Provider,
  PublishEntry,
  RecordRow,
  StorageFailure,
  StoreSpec,
} from "../../../../src/storage/contract.ts";
import { type Message, newMessage, recordSize } from "../../../../src/storage/record.ts";
import {
  SqliteProvider,
  type SqliteProviderOptions,
} from "../../../../src/storage/sqlite/provider.ts";
import { RecordingLog } from "../../../support/recording_log.ts";
import { storageThread } from "../../../support/storage_threads.ts";

export const spawnStorageWorker = storageThread;

export interface TestProvider {
  readonly provider: SqliteProvider;
  readonly log: RecordingLog;
  readonly fatal: StorageFailure[];
  /** Closes the provider and stops its timers. */
  stop(): Promise<void>;
}

export function testProvider(
  filePath: string,
  options: Partial<SqliteProviderOptions> = {},
): TestProvider {
  const log = new RecordingLog();
  const fatal: StorageFailure[] = [];
  const timers = new HeapTimers(systemClock, (error) => {
    throw error;
  });
  const provider = new SqliteProvider({
    name: "plant",
    filePath,
    maxBytes: undefined,
    reserveBytes: 0,
    acknowledge: "synced",
    publishCommit: { kind: "collecting" },
    readConnections: 2,
    flushIntervalMs: 150,
    clock: systemClock,
    timers,
    log,
    revision: "0123456789abcdef0123456789abcdef01234567",
    spawn: spawnStorageWorker,
    onFatal: (failure) => fatal.push(failure),
    ...options,
  });
  return {
    provider,
    log,
    fatal,
    async stop() {
      await provider.close();
      timers.stop();
    },
  };
}

/** Runs `use` with a provider on `specs`, closed afterwards whatever happened. */
export async function withProvider(
  filePath: string,
  specs: readonly StoreSpec[],
  use: (opened: TestProvider) => Promise<void>,
  options: Partial<SqliteProviderOptions> = {},
): Promise<void> {
  const opened = testProvider(filePath, options);
  await opened.provider.open(specs);
  try {
    await use(opened);
  } finally {
    await opened.stop();
  }
}

/** Runs `use` with the path of a database that does not exist yet, in a directory of its own. */
export async function inTempDir(
  use: (filePath: string, dir: string) => Promise<void>,
): Promise<void> {
  const dir = await Deno.makeTempDir({ dir: temporaryDirectory(), prefix: "saguin-sqlite-" });
  try {
    await use(`${dir}/plant.db`, dir);
  } finally {
    await Deno.remove(dir, { recursive: true });
  }
}

/** Only `make test` names a directory in memory, since real storage measures and proves more. */
function temporaryDirectory(): string {
  return Deno.env.get("SAGUIN_TEST_DIR") ?? "/var/tmp";
}

export function message(
  topic: string,
  payload: string | Uint8Array,
  more: Partial<Message> = {},
): Message {
  return newMessage({
    messageId: "0190a7c8-1234-7abc-8def-0123456789ab",
    topic,
    timestamp: 1_700_000_000_000_000_000n,
    payload: typeof payload === "string" ? new TextEncoder().encode(payload) : payload,
    clientId: "sensor-1",
    qos: 1,
    ...more,
  });
}

/** Submits rows as one entry; resolves with the failure it was settled with, if any. */
export function publish(
  provider: Pick<Provider, "submit">,
  ...rows: RecordRow[]
): Promise<StorageFailure | undefined> {
  let bytes = 0;
  for (const row of rows) {
    bytes += recordSize(row.kind === "hold" ? row.hold.message : row.message);
  }
  return new Promise((resolve) => {
    const entry: PublishEntry = { rows, bytes, settled: resolve };
    provider.submit(entry);
  });
}

export function appendRow(store: AppendStore, message: Message): RecordRow {
  return { kind: "append", store, message, offset: 0 };
}
