import assert from "node:assert/strict";
import type { JobsAnswer } from "../../../src/storage/database/requests/messages.ts";
import { SqliteReads } from "../../../src/storage/sqlite/workers/reads/reads.ts";
import { inTempDir, message, publish, withProvider } from "./support/provider.ts";
import { openDatabase } from "../../support/database.ts";

Deno.test("a page of jobs is full though some are resolved between the statements of its read", () =>
  inTempDir(async (file) => {
    await withProvider(file, [{ channel: "jobs", kind: "queue" }], async ({ provider }) => {
      const store = provider.queue("jobs");
      for (let i = 0; i < 4; i++) {
        await publish(provider, { kind: "enqueue", store, message: message("t", "x"), offset: 0 });
      }
    });
    using writer = openDatabase(file);
    using reader = openDatabase(file, { readOnly: true });
    let resolved = 0;
    // Weighing the jobs asks for their lengths.
    reader.function("length", (_payload) => {
      resolved += Number(writer.prepare("DELETE FROM queue_items WHERE offset <= 2").run().changes);
      return 1;
    });
    const read = { op: "jobs", store: 0, from: 1, max: 2, maxBytes: 100 } as const;
    const { attempts } = new SqliteReads(reader, ["jobs"]).read(read) as JobsAnswer;
    assert.deepEqual({ resolved, read: attempts.length }, { resolved: 2, read: 2 });
  }));
