/**
 * Finds the job that crashes a worker. The broker cannot see which of several jobs a client was
 * working on, so the end of a connection costs an attempt only if it held a single job. Jobs that
 * are lost together again and again go out in ever smaller groups, until the culprit is alone.
 */
import type { JobSuspicion } from "../../../storage/contract.ts";

/**
 * - `left`: the worker said goodbye.
 * - `closed`: its socket was closed or reset, as when its process dies.
 * - `cut`: the broker gave the connection up, usually because it fell silent or was taken over.
 */
export type WorkerExit = "left" | "closed" | "cut";

/** One lost connection is no reason to slow a worker down. */
const LOSSES_AT_FULL_PREFETCH = 1;

/** A prefetch of a thousand jobs comes down to one in five steps. */
const GROUP_DIVISOR = 4;

/**
 * A job that was sent into a dead link has probably never arrived. But a device that reboots or hangs
 * on a job looks the same, so only this many such losses are free. `retry.count_lost_connections:
 * false` makes all of them free.
 */
const FREE_CUTS = 3;

const NO_SUSPICION: JobSuspicion = { losses: 0, cuts: 0, mostJobs: Infinity, skipsPause: false };

/** What the end of a worker's connection means for one of its jobs. */
export interface Blame {
  /** If false, even an attempt that was counted at the PUBACK is given back. */
  readonly costsAttempt: boolean;
  readonly suspicion: JobSuspicion;
}

interface LostDelivery {
  /** True if the connection was cut before the job's PUBACK. */
  readonly mayBeUnseen: boolean;
  /** True at a first loss, and if the job was sent as soon as its worker had finished another. */
  readonly needsNoPause: boolean;
}

/** @param jobs the number of unfinished jobs of the connection, in all queues */
export function blameOf(
  jobs: number,
  { mayBeUnseen, needsNoPause }: LostDelivery,
  before = NO_SUSPICION,
): Blame {
  const losses = before.losses + 1;
  // A worker that exits after each job never begins the next. After a pause that job would come second
  // again, and without one it is the first of the next connection.
  const skipsPause = needsNoPause && !before.skipsPause;
  if (jobs === 1) {
    const cuts = before.cuts + Number(mayBeUnseen);
    const costsAttempt = !mayBeUnseen || cuts > FREE_CUTS;
    return { costsAttempt, suspicion: { ...before, losses, cuts, skipsPause } };
  }
  const mostJobs = losses <= LOSSES_AT_FULL_PREFETCH
    ? Infinity
    : Math.max(1, Math.floor(jobs / GROUP_DIVISOR));
  return { costsAttempt: false, suspicion: { ...before, losses, mostJobs, skipsPause } };
}
