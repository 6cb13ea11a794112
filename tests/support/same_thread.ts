/** Runs SQLite's storage workers on the test's thread, since a new thread costs more than most tests. */
import { setImmediate } from "node:timers";
import { main, realDependencies } from "../../src/cli/main.ts";
import { onFailedChecksum } from "../../src/storage/sqlite/checksums/rows.ts";
import { onFirstDamage } from "../../src/storage/sqlite/errors/damage.ts";
import { EMPTY_FILE_BYTES } from "../../src/storage/sqlite/file/page_size.ts";
import { isStorageWorker, roleOf } from "../../src/storage/sqlite/messaging/worker_name.ts";
import { Checkpointer } from "../../src/storage/sqlite/workers/space/checkpointer.ts";
import { SqliteReader } from "../../src/storage/sqlite/workers/reads/reader.ts";
import { SqliteWriter } from "../../src/storage/sqlite/workers/writes/writer.ts";

const WORKER = new URL("../../worker.ts", import.meta.url);

/** The real writer, reader or checkpointer answers copies of the requests, each in a later turn. */
export function spawn(name: string): Worker {
  if (!isStorageWorker(name)) return new Worker(WORKER, { type: "module", name });
  const tell = (data: unknown) => worker.onmessage?.({ data: structuredClone(data) });
  const part = {
    writer: () => new SqliteWriter(undefined, (said, fields) => tell({ said, fields })),
    reader: () => new SqliteReader(),
    checkpointer: () => new Checkpointer(),
  }[roleOf(name)]();
  const worker = {
    onmessage: null as ((event: { data: unknown }) => void) | null,
    postMessage(message: { ask: string }) {
      const request = structuredClone(message);
      setImmediate(() => {
        // All databases share this thread's listeners, so they belong to the one that works.
        onFirstDamage((damage) => tell({ damage }));
        onFailedChecksum((failedChecksum) => tell({ failedChecksum }));
        tell(request.ask === "collect" ? {} : part.handle(request as never));
      });
    },
    terminate() {},
  };
  return worker as unknown as Worker;
}

/** Like `outcomeOf`, with such workers. */
export async function command(...args: string[]) {
  const written = { stdout: "", stderr: "" };
  const code = await main(args, {
    ...realDependencies(() => Promise.reject(new Error("no broker starts here")), EMPTY_FILE_BYTES),
    spawn,
    stdout: (text) => written.stdout += text,
    stderr: (text) => written.stderr += text,
  });
  return { code, ...written };
}
