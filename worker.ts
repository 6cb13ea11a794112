/**
 * The entry of every thread, which takes its role from its name. It is not the entry of the process,
 * because the runtime keeps for each thread all the sources that its entry could come to import.
 */
import { isStorageWorker } from "./src/storage/sqlite/worker_name.ts";
import { DOCUMENT_WORKER } from "./src/config/worker_name.ts";

const role = (globalThis as { readonly name?: string }).name ?? "";

if (isStorageWorker(role)) {
  // A message without a handler is dropped, and the first request comes while the import still loads,
  // which takes longest when nothing is cached: on the very first start.
  const early: MessageEvent[] = [];
  const scope = globalThis as unknown as { onmessage: (event: MessageEvent) => void };
  scope.onmessage = (event) => early.push(event);
  const { runStorageWorker } = await import("./src/storage/sqlite/workers/worker.ts");
  runStorageWorker(early);
} else if (role === DOCUMENT_WORKER) {
  const scope = globalThis as unknown as Worker;
  scope.onmessage = async ({ data }) => {
    const { answerDocument } = await import("./src/config/document_worker.ts");
    scope.postMessage(answerDocument(data));
  };
}
