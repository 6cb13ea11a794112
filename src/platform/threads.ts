/** The file descriptors that a new thread needs for its event loop, its code and its database. */
const DESCRIPTORS_OF_A_THREAD = 16;

/**
 * Returns a function that calls `spawn`, or throws if too few file descriptors are free. Deno ends
 * the whole process if a new thread cannot get its descriptors.
 */
export function withDescriptorCheck(spawn: (name: string) => Worker): (name: string) => Worker {
  return (name) => {
    if (!hasFreeDescriptors(DESCRIPTORS_OF_A_THREAD)) {
      throw new Error("too few file descriptors are free to start a thread");
    }
    return spawn(name);
  };
}

/**
 * Starts the threads with these names now, and returns a `spawn` that hands each out once. A thread that
 * fails before that is forgotten, so that its owner starts another and reports the failure itself.
 */
export function withHeadStart(
  spawn: (name: string) => Worker,
  names: readonly string[],
): (name: string) => Worker {
  const started = new Map<string, Worker>();
  for (const name of names) {
    if (!hasFreeDescriptors(names.length * DESCRIPTORS_OF_A_THREAD)) break;
    const worker = spawn(name);
    started.set(name, worker);
    worker.onerror = (event) => {
      event.preventDefault();
      started.delete(name);
    };
  }
  return (name) => {
    const worker = started.get(name);
    started.delete(name);
    return worker ?? spawn(name);
  };
}

/** Never call it on a broker's event loop. */
export function blockThread(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

export function isOutOfDescriptors(error: unknown): boolean {
  return /os error 2[34]\b/.test(String(error));
}

function hasFreeDescriptors(count: number): boolean {
  using held = new DisposableStack();
  try {
    for (let i = 0; i < count; i++) held.use(Deno.openSync("/dev/null"));
    return true;
  } catch (error) {
    // Another error, such as a missing /dev/null, says nothing about the descriptors.
    return !isOutOfDescriptors(error);
  }
}
