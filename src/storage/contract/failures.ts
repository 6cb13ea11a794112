/** How reads and writes fail. */

/**
 * Why a read or write failed. MQTT clients get reason code `0x97` (Quota exceeded) for `full` and
 * `0x83` (Implementation specific error) for `failed`.
 */
export type FailureKind = "full" | "failed";

export class StorageFailure extends Error {
  constructor(readonly kind: FailureKind, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.name = "StorageFailure";
  }
}

/**
 * Another broker may have taken over the storage, or its data has changed unexpectedly. The broker
 * must stop serving clients.
 */
export class OwnershipLost extends StorageFailure {}

/** The broker is stopping. A read that meets this was for a client that is gone, and is no error. */
export class StorageClosed extends StorageFailure {}

/** Another broker is using the storage. */
export class StorageHeld extends StorageFailure {}

/** The file system or database server has no space left. It is not used for a configured limit. */
export class DiskFull extends StorageFailure {
  constructor(message: string, options?: { cause?: unknown }) {
    super("full", message, options);
  }
}

/** The disk of a SQLite file has reported an error, for example because it was pulled out. */
export class DiskError extends StorageFailure {}

/** The disk of a SQLite file fails its writes, as it does once the kernel has made it read-only. */
export class DiskReadOnly extends DiskError {}

/** Another program has held the write lock of a SQLite file for longer than `lock_timeout`. */
export class LockTimeout extends StorageFailure {}

/**
 * Returns true if storage takes no write for now, although its data is sound and still this broker's.
 * The broker then goes on with all that promises nothing.
 */
export function isUnwritable(error: unknown): boolean {
  return error instanceof DiskFull || error instanceof DiskReadOnly || error instanceof LockTimeout;
}

/** The database cannot be reached, or its server takes no write for now. The write is not at fault. */
export class StorageUnavailable extends StorageFailure {}

/** The write was committed, but may not be on the disk. */
export class FlushFailed extends StorageUnavailable {}

/**
 * Returns true if storage is full, read-only, locked or unreachable, so that the same write will work
 * after a repair. Unlike `isOutage`, it leaves out damage, and a row that a table refuses.
 */
export function isUnavailable(error: unknown): boolean {
  return isUnwritable(error) || error instanceof StorageUnavailable ||
    error instanceof OwnershipLost;
}

/** One channel is at its own `max_bytes`. Its provider may still have room for other writes. */
export class ChannelFull extends StorageFailure {
  constructor(message: string) {
    super("full", message);
  }
}

/**
 * Returns true if a write failed at the configured `max_bytes`. This is the only storage error that
 * allows the broker to drop a message.
 */
export function isAtBound(error: unknown): boolean {
  return error instanceof StorageFailure && error.kind === "full" && !(error instanceof DiskFull);
}

/** Resolves to undefined if the write succeeds. The provider logs and counts a failure. */
export async function failureOfWrite(write: Promise<unknown>): Promise<StorageFailure | undefined> {
  try {
    await write;
    return undefined;
  } catch (error) {
    if (error instanceof StorageFailure) return error;
    throw error;
  }
}

/** The database can never accept this write, because of a text or key. Other writes still work. */
export class Unstorable extends StorageFailure {}

/** Returns true if a failure means that the storage is broken or its disk is full. */
export function isOutage(failure: StorageFailure): boolean {
  return !isAtBound(failure) && !(failure instanceof Unstorable);
}
