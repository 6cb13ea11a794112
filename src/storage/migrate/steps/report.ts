import type { Nanoseconds } from "../../../platform/time/clock.ts";
import type { StoreKind } from "../../contract.ts";

export interface MovedChannel {
  readonly name: string;
  readonly kind: StoreKind;
  readonly entries: number;
  readonly positions: number;
}

export interface MovedSessions {
  readonly sessions: number;
  readonly groups: number;
  /** The number of messages that wait for sessions. */
  readonly messages: number;
}

export interface MigrationStamp {
  /** The source revision of the program, which is recorded in the files that it creates. */
  readonly revision: string;
  readonly now: Nanoseconds;
}

/** Each text names the file or channel that it is about, and does not end with a full stop. */
export interface MigrationReport {
  /** Called when all channels of one snapshot file have been migrated. */
  moved(file: string, channels: readonly MovedChannel[]): void;
  movedSessions(counts: MovedSessions): void;
  /** Reports data that could not be migrated. The migration continues with the rest. */
  failed(sentence: string): void;
  /** Warns of data that the destination cannot hold, or that the source already lacked. */
  note(sentence: string): void;
  /** This is called often. */
  progress(text: string): void;
}

/** The result of a migration that ran, even if parts of it failed. */
export interface MigrationOutcome {
  /** The number of snapshot files whose channels were migrated. */
  readonly moved: number;
  /** True if the sessions were migrated. Their files are not counted in `moved`. */
  readonly sessions: boolean;
  readonly failed: number;
}

export function anythingMoved({ moved, sessions }: MigrationOutcome): boolean {
  return moved > 0 || sessions;
}
