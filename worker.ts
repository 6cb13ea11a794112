/**
 * The entry point of every worker thread. The thread's name selects its role. This file is separate
 * from main.ts because the runtime keeps, for each thread, all sources that its entry point could
 * import.
 */
import "./src/platform/thread_folder.ts";
import { isStorageWorker } from "./src/storage/sqlite/messaging/worker_name.ts";
import { BACKUP_WORKER, SALVAGE_WORKER } from "./src/storage/backup/names.ts";
import { TRIM_WORKER } from "./src/platform/memory/worker_name.ts";
import { answerReads, READING_WORKER } from "./src/storage/backup/lasting_reader.ts";

const role = (globalThis as { readonly name?: string }).name ?? "";

if (isStorageWorker(role)) {
  // Buffer messages until the import has loaded, because a message without a handler is dropped.
  // The import is slowest on the first start, when nothing is cached.
  const early: MessageEvent[] = [];
  const scope = globalThis as unknown as { onmessage: (event: MessageEvent) => void };
  scope.onmessage = (event) => early.push(event);
  const { runStorageWorker } = await import("./src/storage/sqlite/workers/worker.ts");
  runStorageWorker(early);
} else if (role === BACKUP_WORKER) {
  const scope = globalThis as unknown as Worker;
  scope.onmessage = async ({ data }) => {
    const { answerBackup, answerSurvey } = await import("./src/storage/backup/worker.ts");
    if ("backups" in data) answerSurvey(data, scope);
    else await answerBackup(data, scope);
  };
} else if (role === SALVAGE_WORKER) {
  const scope = globalThis as unknown as Worker;
  scope.onmessage = async ({ data }) => {
    const { answerSalvage } = await import("./src/storage/damage/recovery/worker.ts");
    await answerSalvage(data, (news) => scope.postMessage(news));
  };
} else if (role === READING_WORKER) {
  answerReads(globalThis as unknown as Worker);
} else if (role === TRIM_WORKER) {
  (globalThis as unknown as Worker).postMessage(undefined);
  close();
}
