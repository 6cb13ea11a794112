import assert from "node:assert/strict";
import { withHeadStart } from "../../src/platform/threads.ts";

Deno.test("a thread with a head start is handed out once, unless it has failed", async () => {
  const workers: Worker[] = [];
  const spawn = withHeadStart((name) => {
    const code = name === "broken" ? "throw new Error('no')" : "";
    const worker = new Worker(`data:text/javascript,${code}`, { type: "module", name });
    worker.addEventListener("error", (event) => event.preventDefault());
    workers.push(worker);
    return worker;
  }, ["sound", "broken"]);
  const failure = (worker: Worker) =>
    new Promise((resolve) => worker.addEventListener("error", resolve));
  try {
    await failure(workers[1]);
    assert.deepEqual(["sound", "sound", "broken"].map((name) => workers.indexOf(spawn(name))), [
      0,
      2,
      3,
    ]);
  } finally {
    for (const worker of workers) worker.terminate();
  }
});
