/**
 * Lets a thread start although the working directory is deleted at that very moment, too late for
 * `followStartFolder`. The first Node.js module of a thread calls `Deno.cwd` only to fill in
 * `process.argv`, and an error there ends the thread. Import this before any other module.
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
