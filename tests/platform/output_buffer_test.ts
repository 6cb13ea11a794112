import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as fc from "fast-check";
import { OutputBuffer } from "../../src/platform/output_buffer.ts";
import { PagePool } from "../../src/platform/page_pool.ts";

const step = fc.record({
  connection: fc.constantFrom(0, 1),
  action: fc.constantFrom("copy", "copy", "copyRange", "share", "write"),
  size: fc.constantFrom(1, 48, 49, 1_024, 1_025, 4_096, 16_384, 30_000, 65_536, 65_537),
});

Deno.test("two output buffers on one page pool each return their own bytes in order", async () => {
  const property = fc.asyncProperty(fc.array(step, { minLength: 30, maxLength: 60 }), (steps) => {
    const pages = new PagePool();
    const connections = [1_024, 16_384].map((firstPageBytes) => ({
      output: new OutputBuffer(pages, firstPageBytes),
      added: [] as Uint8Array[],
      sent: [] as Uint8Array[],
      writing: undefined as Uint8Array | undefined,
    }));
    // A piece is read only when its write ends, so a page that is reused too early shows.
    const nextWrite = (connection: typeof connections[0]) => {
      if (connection.writing) connection.sent.push(connection.writing.slice());
      connection.output.release();
      return connection.writing = connection.output.take();
    };
    steps.forEach(({ connection, action, size }, index) => {
      const { output, added } = connections[connection];
      if (action === "write") return void nextWrite(connections[connection]);
      const bytes = new Uint8Array(size).fill(index + 1);
      const before = output.length;
      added.push(bytes);
      if (action === "share") output.share(bytes);
      else output.reserve(size);
      if (action === "copy") output.copy(bytes);
      if (action === "copyRange") output.copyRange(bytes, 0, size);
      assert.equal(output.length, before + size);
    });
    for (const connection of connections) {
      while (nextWrite(connection));
      assert.ok(Buffer.concat(connection.sent).equals(Buffer.concat(connection.added)));
      assert.equal(connection.output.page.length, 0, "an idle connection holds a page");
    }
    return Promise.resolve();
  });
  await fc.assert(property, { seed: 1, numRuns: 60 });
});

Deno.test("the page pool keeps at most 1 MiB of each size", () => {
  for (
    const [size, kept] of [[256, 4_096], [4_096, 256], [65_536, 16], [65_537, 8], [524_289, 0]]
  ) {
    const pages = new PagePool();
    const taken = new Set(Array.from({ length: kept + 6 }, () => pages.take(size)));
    for (const page of taken) pages.giveBack(page);
    const again = Array.from({ length: kept + 6 }, () => pages.take(size));
    assert.equal(again.filter((page) => taken.has(page)).length, kept, `pages of ${size} bytes`);
  }
});
