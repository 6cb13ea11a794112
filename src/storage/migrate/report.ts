import type { Nanoseconds } from "../../platform/clock.ts";
import type { StoreKind } from "../contract.ts";

/** A channel that was moved, and how much of it there was. */
export interface MovedChannel {
  readonly name: string;
  readonly kind: StoreKind;
  /** Records, values or jobs. */
  readonly entries: number;
  readonly positions: number;
}

/** How much arrived with the sessions. */
export interface MovedSessions {
  readonly sessions: number;
  readonly groups: number;
  /** Messages of the broadcast log. */
  readonly messages: number;
}

export interface MigrationStamp {
  /** Of this build, which what is created says it was created by. */
  readonly revision: string;
  readonly now: Nanoseconds;
}

/** Who hears how a migration goes on. Sentences name what they are about and end without a full stop. */
export interface MigrationReport {
  /** Everything of one snapshot file has arrived. */
  moved(file: string, channels: readonly MovedChannel[]): void;
  /** The sessions have arrived, with the shared groups and the broadcast log. */
  movedSessions(counts: MovedSessions): void;
  /** Something did not arrive; the rest goes on. */
  failed(sentence: string): void;
  /** What stays behind, and what the source itself has lost. */
  note(sentence: string): void;
  /** What is under way; called often. */
  progress(text: string): void;
}

/** What became of a migration that was not refused outright. */
export interface MigrationOutcome {
  /** Snapshot files whose channels arrived. */
  readonly moved: number;
  /** Whether the broadcast log and the sessions arrived. They are not counted in `moved`. */
  readonly sessions: boolean;
  readonly failed: number;
}

export function anythingMoved({ moved, sessions }: MigrationOutcome): boolean {
  return moved > 0 || sessions;
}
