/**
 * Lets threads start after the program's files were deleted, as the cleaning of a cache folder does.
 * Each new thread loads its code from disk again.
 */

/** The code of all threads in one file, which lies beside their usual script. */
export const WHOLE_WORKER = "whole_worker.js";

/** Returns a function that gives `script`, or its replacement once a file of the program is gone. */
export function lastingScript(script: URL): () => URL {
  const countFiles = () => [...Deno.readDirSync(new URL(".", script))].length;
  const files = countFiles();
  // An open file stays readable without its name, and takes no memory until it is needed.
  const whole = Deno.openSync(new URL(WHOLE_WORKER, script));
  const isIntact = () => {
    try {
      // A folder that somebody has made again under the same name is not trusted.
      return whole.statSync().nlink !== 0 && countFiles() >= files;
    } catch {
      return false;
    }
  };
  let replacement: URL | undefined;
  return () => {
    if (replacement !== undefined || isIntact()) return replacement ?? script;
    const code = new Uint8Array(whole.statSync().size);
    for (let at = 0; at < code.length;) at += whole.readSync(code.subarray(at)) ?? Infinity;
    replacement = new URL(URL.createObjectURL(new Blob([code], { type: "text/javascript" })));
    return replacement;
  };
}
