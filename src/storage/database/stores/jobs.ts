import type { Nanoseconds } from "../../../platform/time/clock.ts";
import type { AppendStore, Job, JobSketch } from "../../contract.ts";
import { JobAges } from "../../index/job_ages.ts";
import type { JobRows } from "../../jobs/leases.ts";
import { type Message, type Offset, recordSize, type StoredRecord } from "../../record.ts";
import { DatabaseAppend } from "./append.ts";
import type { JobsAnswer } from "../requests/messages.ts";
import { Packer } from "../requests/packing.ts";
import { DatabaseRecordStore } from "./record_store.ts";

const FINISHED_PER_WRITE = 32;

/**
 * Stores the jobs of one work queue in a database. It does not track which jobs are being
 * delivered.
 */
export class DatabaseJobs extends DatabaseRecordStore implements JobRows {
  readonly ages = new JobAges((from, end) =>
    this.deps.reads.read({ op: "jobSummary", store: this.state.index, from, end })
  );

  /** The offsets of the finished jobs whose deletion has not been queued yet. */
  #finished: { readonly offsets: Offset[]; readonly deleted: Promise<void> } | undefined;

  depth(): number {
    return this.state.depth;
  }

  expectRoom(isExpected: boolean): void {
    if (this.state.maxBytes !== undefined) this.deps.writes.expectRoom(this.state, isExpected);
  }

  /** Leaves out the jobs that wait for their flush, since a power cut would have them done twice. */
  async read(from: Offset, max: number, maxBytes: number): Promise<readonly Job[]> {
    const { index: store, ends } = this.state;
    if (ends !== undefined && from >= ends.readable) return [];
    const jobs = this.#jobs(await this.deps.reads.read({ op: "jobs", store, from, max, maxBytes }));
    return ends === undefined ? jobs : jobs.filter(({ offset }) => offset < ends.readable);
  }

  overdue(
    before: Nanoseconds,
    spentAttempts: number,
    from: Offset,
    max: number,
  ): Promise<readonly Job[]> {
    const { index: store } = this.state;
    return this.ages.overdue({ before, spentAttempts, from, max }, async (from, end, max) => {
      const read = { op: "overdueJobs", store, before, spentAttempts, from, end, max } as const;
      return this.#jobs(await this.deps.reads.read(read));
    });
  }

  worst(max: number): Promise<readonly JobSketch[]> {
    return this.deps.reads.read({ op: "worstJobs", store: this.state.index, max });
  }

  async recordAttempt(offset: Offset, attempts: number, at: Nanoseconds): Promise<void> {
    const { index: store } = this.state;
    await this.deps.writes.write("job", { op: "recordAttempt", store, offset, attempts, at });
    this.ages.changed(offset);
  }

  async remove(offset: Offset): Promise<boolean> {
    const write = { op: "removeJob", store: this.state.index, offset } as const;
    const removed = await this.deps.writes.write<boolean>("job", write);
    this.ages.changed(offset);
    return removed;
  }

  /** Jobs that finish in the same event-loop turn are deleted together in one database write. */
  finish(offset: Offset): Promise<void> {
    if (this.#finished === undefined || this.#finished.offsets.length === FINISHED_PER_WRITE) {
      const offsets: Offset[] = [];
      this.#finished = { offsets, deleted: this.#deleteSoon(offsets) };
    }
    this.#finished.offsets.push(offset);
    return this.#finished.deleted;
  }

  async #deleteSoon(offsets: readonly Offset[]): Promise<void> {
    await Promise.resolve();
    if (this.#finished?.offsets === offsets) this.#finished = undefined;
    await this.deps.writes.write("job", { op: "finishJobs", store: this.state.index, offsets });
    for (const offset of offsets) this.ages.changed(offset);
  }

  async deadLetter(
    offset: Offset,
    deadLetter: Message,
    into: AppendStore,
  ): Promise<StoredRecord | undefined> {
    if (!(into instanceof DatabaseAppend)) {
      throw new TypeError(`dead letters of "${this.channel}" go to a channel of the same provider`);
    }
    const packer = new Packer();
    packer.add(deadLetter, 0, into.state.index, 0, recordSize(deadLetter), 0n);
    const taken = await this.deps.writes.write<Offset | undefined>("job", {
      op: "deadLetter",
      store: this.state.index,
      offset,
      deadLetter: packer.finish(),
    });
    this.ages.changed(offset);
    return taken === undefined ? undefined : { offset: taken, message: deadLetter };
  }

  #jobs(answer: JobsAnswer): Job[] {
    return this.unpack(answer.records).map((record, i) => ({
      ...record,
      attempts: answer.attempts[i],
      firstDelivered: answer.firstDelivered[i],
      lastDelivered: answer.lastDelivered[i],
    }));
  }
}
