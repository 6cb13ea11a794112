/**
 * Lets a thread go on although the working directory has just been deleted, too late for
 * `followStartFolder`. A thread's first use of `process`, which may come long after its start, calls
 * `Deno.cwd` only to fill in `process.argv`, and an error there ends the thread. Import this before
 * any other module.
 */
const { cwd } = Deno;

Deno.cwd = () => {
  try {
    return cwd();
  } catch {
    // The main thread moves there as soon as it notices.
    return "/";
  }
};

export {};
