/**
 * Storage threads for providers in the test's own process. Loading a thread's code takes longer than most
 * tests, so a thread that has closed its database serves the next provider. Any other thread really ends.
 */
const ENTRY = new URL("./storage_thread_entry.ts", import.meta.url);

/** `deno test` ends when its tests have. Any other script would wait for an idle thread for ever. */
const IN_A_TEST = Deno.mainModule.endsWith("_test.ts");

/** A thread's name gives its role, and cannot change. */
const idleByName = new Map<string, Worker[]>();

/** As much of a `Worker` as a provider uses. */
class BorrowedThread {
  onmessage: Worker["onmessage"] = null;
  onmessageerror: Worker["onmessageerror"] = null;
  onerror: Worker["onerror"] = null;
  #state: "serving" | "closing" | "closed" = "serving";

  constructor(private readonly name: string, private readonly thread: Worker) {
    thread.onmessage = (event) => {
      if (this.#state === "closing" && "value" in event.data) this.#state = "closed";
      this.onmessage?.call(thread, event);
    };
    thread.onmessageerror = (event) => this.onmessageerror?.call(thread, event);
    thread.onerror = (event) => {
      this.#state = "serving";
      this.onerror?.call(thread, event);
    };
  }

  postMessage(request: { ask?: string }, transfer: Transferable[] = []): void {
    this.#state = request.ask === "close" ? "closing" : "serving";
    this.thread.postMessage(request, transfer);
  }

  terminate(): void {
    if (this.#state !== "closed" || !IN_A_TEST) return this.thread.terminate();
    this.#state = "serving";
    this.thread.postMessage("begin again");
    idleByName.getOrInsert(this.name, []).push(this.thread);
  }
}

/** The `spawn` of a SQLite provider. */
export function storageThread(name: string): Worker {
  const thread = idleByName.get(name)?.pop() ?? new Worker(ENTRY, { type: "module", name });
  return new BorrowedThread(name, thread) as unknown as Worker;
}
