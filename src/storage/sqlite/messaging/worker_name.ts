export type WorkerRole = "writer" | "reader" | "checkpointer";

const PREFIX = "saguin-storage-";

export function workerName(role: WorkerRole, provider: string): string {
  return `${PREFIX}${role}:${provider}`;
}

export function isStorageWorker(name: string): boolean {
  return name.startsWith(PREFIX);
}

export function roleOf(name: string): WorkerRole {
  for (const role of ["writer", "reader", "checkpointer"] as const) {
    if (name.startsWith(`${PREFIX}${role}:`)) return role;
  }
  throw new Error(`${name} is not the name of a storage worker`);
}
