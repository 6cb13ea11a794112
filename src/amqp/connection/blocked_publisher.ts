import type { Alarm, AlarmListener } from "../alarm.ts";

/**
 * Sends connection.blocked to one client when the broker's resource alarm is raised, and
 * connection.unblocked when it clears. Only clients that advertise support receive them.
 */
export class BlockedPublisher implements AlarmListener {
  #asked = false;
  #told = false;
  /** The reason why the memory limit blocks this connection, if it does. */
  #shortage: string | undefined;

  /**
   * @param tell sends connection.blocked with the reason, or connection.unblocked if the reason is
   *   undefined
   * @param resume called when publishes are accepted again
   */
  constructor(
    private readonly alarm: Alarm,
    private readonly tell: (reason: string | undefined) => void,
    private readonly resume: () => void,
  ) {}

  /**
   * Subscribes this connection to the resource alarm, which blocks publishers while storage is full
   * or failing.
   * @param asked true if the client advertised the `connection.blocked` capability
   */
  join(asked: boolean): void {
    this.#asked = asked;
    this.alarm.add(this);
    if (this.alarm.reason !== undefined) this.alarmRaised(this.alarm.reason);
  }

  leave(): void {
    this.alarm.remove(this);
  }

  alarmRaised(reason: string): void {
    if (!this.#asked || this.#told) return;
    this.#told = true;
    this.tell(reason);
  }

  alarmCleared(): void {
    if (this.#told && this.#shortage === undefined) {
      this.tell(undefined);
      this.#told = false;
    }
    this.resume();
  }

  /** Blocks the connection for lack of memory, or ends that block if `reason` is undefined. */
  memoryShort(reason: string | undefined): void {
    this.#shortage = reason;
    if (reason !== undefined) this.alarmRaised(reason);
    else if (this.alarm.reason === undefined) this.alarmCleared();
  }
}
