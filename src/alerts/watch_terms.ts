import type { Log } from "../platform/log/log.ts";
import type { WatchedDevice } from "./device.ts";
import type { AlertHistory } from "./history.ts";
import type { AlertJournal } from "./journal.ts";
import type { RunningTime } from "./running_time.ts";

export interface WatchDependencies {
  readonly history?: AlertHistory;
  readonly journal: Pick<AlertJournal, "note" | "hasRoom" | "waiting">;
  readonly time: RunningTime;
  readonly log: Pick<Log, "info" | "warn">;
  readonly brokerId: string;
  /** Returns for how long the broker itself may have kept a client from sending. */
  readonly stalledMs?: (clientId: string) => number;
}

/** What a watch needs to know of its rule. */
export interface WatchTerms {
  /** The names of what the rule watches. A rule that keeps none of them needs a new watch. */
  readonly subjects: readonly string[];
  readonly title?: string;
  readonly repeatIntervalMs?: number;
  readonly forMs?: number;
  readonly keepFiringForMs?: number;
  readonly silentForMs?: number;
  readonly outageGraceMs?: number;
  /** True if storage is to keep when each device was last heard, which outlasts its rows. */
  readonly notesAll?: boolean;
  /** @param isBrief true if the condition has not held for `forMs` */
  sentence(device: WatchedDevice, firing: boolean, isBrief?: boolean): string;
  /** Returns the sentence for an alert that ends now, if it ends badly. It names no topic. */
  outcomeOf?(device: WatchedDevice): string | undefined;
  /** Returns the alert's text for those who may see no topics and client ids, if that differs. */
  unnamedText?(device: WatchedDevice): string | undefined;
}
