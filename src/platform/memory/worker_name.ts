/**
 * The name of a worker thread that exits immediately. It is started only because Deno returns freed
 * memory to the operating system whenever a worker thread ends.
 */
export const TRIM_WORKER = "saguin-trim";
