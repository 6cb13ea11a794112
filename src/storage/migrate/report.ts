import type { Nanoseconds } from "../../platform/clock.ts";
import type { StoreKind } from "../contract.ts";

/** A migrated channel, with the number of its messages and of its consumers' read positions. */
export interface MovedChannel {
  readonly name: string;
  readonly kind: StoreKind;
  /** The number of messages that were migrated for the channel. */
  readonly entries: number;
  readonly positions: number;
}

/**
 * The numbers of migrated sessions, shared subscription groups and messages that wait for sessions.
 */
export interface MovedSessions {
  readonly sessions: number;
  readonly groups: number;
  /** The number of migrated messages that wait for delivery to sessions. */
  readonly messages: number;
}

export interface MigrationStamp {
  /**
   * The source code revision of the running program. It is recorded in the files that the migration
   * creates.
   */
  readonly revision: string;
  readonly now: Nanoseconds;
}

/**
 * Callbacks that report the progress of a migration. Each text passed to them names the file or
 * channel that it is about, and does not end with a full stop.
 */
export interface MigrationReport {
  /** Called when all channels of one snapshot file have been migrated. */
  moved(file: string, channels: readonly MovedChannel[]): void;
  /**
   * Called when the sessions, the shared subscription groups and their pending messages have been
   * migrated.
   */
  movedSessions(counts: MovedSessions): void;
  /** Reports data that could not be migrated. The migration continues with the rest. */
  failed(sentence: string): void;
  /**
   * Reports a warning about data that the destination cannot hold, or that was already missing from
   * the source.
   */
  note(sentence: string): void;
  /** Reports what the migration is doing now. It is called often. */
  progress(text: string): void;
}

/** The result of a migration that ran, even if parts of it failed. */
export interface MigrationOutcome {
  /** The number of snapshot files whose channels were migrated. */
  readonly moved: number;
  /**
   * True if the sessions and their pending messages were migrated. The snapshot files of this
   * session data are not counted in `moved`.
   */
  readonly sessions: boolean;
  readonly failed: number;
}

export function anythingMoved({ moved, sessions }: MigrationOutcome): boolean {
  return moved > 0 || sessions;
}
