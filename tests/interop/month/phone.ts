/** A receiver with ntfy's limits. Only the pause of 5 s after a burst is scaled. */
import { Receiver } from "../../bridge/receiver.ts";

const BURST = 60;
const REFILL_MS = 20;
const MESSAGES_A_DAY = 250;

export interface PhoneMessage {
  readonly rule: string;
  readonly topic: string;
  readonly state: "firing" | "resolved";
  readonly value: number;
  /** When the broker says that it made the message, in Unix ms. */
  readonly at: number;
  /** The day of its arrival. */
  readonly day: number;
}

export class Phone extends Receiver {
  readonly messages: PhoneMessage[] = [];
  leftToday = 0;
  #day = 0;
  #tokens = BURST;
  #askedAt = 0;

  override answer: Receiver["answer"] = ({ body, headers, atMs }) => {
    this.#tokens = Math.min(BURST, this.#tokens + (atMs - this.#askedAt) / REFILL_MS);
    this.#askedAt = atMs;
    if (this.#tokens < 1 || this.leftToday === 0) return 429;
    this.#tokens--;
    this.leftToday--;
    const { rule, topic, state, value, time } = JSON.parse(String(body));
    const at = new Date(time ?? Number(headers["saguin-time"])).getTime();
    this.messages.push({ rule, topic, state, value, at, day: this.#day });
    return 200;
  };

  beginDay(day: number): void {
    this.#day = day;
    this.leftToday = MESSAGES_A_DAY;
  }
}
