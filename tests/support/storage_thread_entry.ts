/** A storage thread that can begin again with new state (see `storage_threads.ts`). */
import { runStorageWorker } from "../../src/storage/sqlite/workers/worker.ts";

// This listener is the first, so the storage code never sees the request.
addEventListener("message", (event) => {
  if ((event as MessageEvent).data !== "begin again") return;
  event.stopImmediatePropagation();
  runStorageWorker();
});
runStorageWorker();
