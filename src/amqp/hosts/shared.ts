import type { AckDrain } from "../../broker/drain.ts";
import type { Log } from "../../platform/log/log.ts";
import type { Timers } from "../../platform/time/timers.ts";
import type { AmqpStore } from "../../storage/contract/amqp.ts";
import { Alarm } from "../alarm.ts";
import { AmqpCounters } from "../counters.ts";
import { Removals } from "../queues/removals.ts";
import { Residence } from "../queues/residence.ts";

/** The state that all virtual hosts share. They use the same database and the same memory limit. */
export class SharedState {
  readonly counters = new AmqpCounters();
  readonly residence = new Residence();
  readonly alarm: Alarm;
  readonly removals: Removals;
  /** The highest message sequence number in use. All queues share one sequence. */
  lastSeq = 0;
  lastQueueId = 0;

  constructor(
    store: AmqpStore,
    { timers, log, drain }: { timers: Timers; log: Log; drain: AckDrain },
    readonly countObjects: () => number,
  ) {
    this.alarm = new Alarm(store, timers, log);
    this.removals = new Removals(store, drain, () => this.alarm.roomMade());
  }
}
