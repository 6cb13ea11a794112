import type { Nanoseconds } from "../../platform/clock.ts";
import type { StoreKind } from "../contract.ts";

/** A migrated channel, with the number of its entries and positions. */
export interface MovedChannel {
  readonly name: string;
  readonly kind: StoreKind;
  /** The number of records, values or jobs. */
  readonly entries: number;
  readonly positions: number;
}

/** The numbers of sessions, shared groups and messages that were migrated. */
export interface MovedSessions {
  readonly sessions: number;
  readonly groups: number;
  /** The number of messages in the broadcast log. */
  readonly messages: number;
}

export interface MigrationStamp {
  /** The revision of this build. It is recorded in the files that the migration creates. */
  readonly revision: string;
  readonly now: Nanoseconds;
}

/**
 * Callbacks that report the progress of a migration. Each sentence names its subject and has no
 * final full stop.
 */
export interface MigrationReport {
  /** Called when all channels of one snapshot file have been migrated. */
  moved(file: string, channels: readonly MovedChannel[]): void;
  /** Called when the sessions, shared groups and broadcast log have been migrated. */
  movedSessions(counts: MovedSessions): void;
  /** Reports data that could not be migrated. The migration continues with the rest. */
  failed(sentence: string): void;
  /** Reports data that is left behind, or that the source had already lost. */
  note(sentence: string): void;
  /** Reports the current activity. It is called often. */
  progress(text: string): void;
}

/** The result of a migration that ran, even if parts of it failed. */
export interface MigrationOutcome {
  /** The number of snapshot files whose channels were migrated. */
  readonly moved: number;
  /** True if the broadcast log and the sessions were migrated. They are not counted in `moved`. */
  readonly sessions: boolean;
  readonly failed: number;
}

export function anythingMoved({ moved, sessions }: MigrationOutcome): boolean {
  return moved > 0 || sessions;
}
