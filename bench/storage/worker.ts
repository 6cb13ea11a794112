import { runStorageWorker } from "../../src/storage/sqlite/workers/worker.ts";

runStorageWorker();
