/**
 * The job of a storage worker thread: it runs the only write connection, a read connection, or WAL
 * checkpoints.
 */
export type WorkerRole = "writer" | "reader" | "checkpointer";

const PREFIX = "saguin-storage-";

export function workerName(role: WorkerRole, provider: string): string {
  return `${PREFIX}${role}:${provider}`;
}

/** Returns whether `name` is the name of a storage worker thread. */
export function isStorageWorker(name: string): boolean {
  return name.startsWith(PREFIX);
}

/**
 * Returns the role that is encoded in the name of a storage worker thread.
 * @throws Error if the name does not belong to a storage worker
 */
export function roleOf(name: string): WorkerRole {
  for (const role of ["writer", "reader", "checkpointer"] as const) {
    if (name.startsWith(`${PREFIX}${role}:`)) return role;
  }
  throw new Error(`${name} is not the name of a storage worker`);
}
