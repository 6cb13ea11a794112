/**
 * Devices that publish in small groups, however many messages they are given at once. A group begins
 * when the last one is answered, so a slow machine gets thinner traffic, and the store has idle moments.
 */
import type { Random } from "../../../support/random.ts";
import { sleep } from "../../../support/wait.ts";
import type { Message } from "../ledger.ts";
import type { Run } from "../run.ts";
import type { MqttOptions } from "./mqtt_client.ts";
import { MqttPublisher } from "./mqtt_publisher.ts";

const LARGEST_GROUP = 10;
const LONGEST_PAUSE_MS = 4;
/** On a topic with this label, every third message is retained. */
export const PARTLY_RETAINED = "state";

/** The messages that the devices of one run have yet to send, in order. */
export class Schedule implements AsyncDisposable {
  readonly #due: [PacedPublisher, Message][] = [];
  #sending: Promise<void> | undefined;

  constructor(private readonly random: Random) {}

  add(device: PacedPublisher, message: Message): void {
    this.#due.push([device, message]);
    this.#sending ??= this.#sendAll();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#due.length = 0;
    await this.#sending;
  }

  async #sendAll(): Promise<void> {
    do {
      await sleep(1);
      const group = this.#due.splice(0, this.random.between(1, LARGEST_GROUP));
      for (const [device, message] of group) {
        device.send(message);
        if (this.random.chance(0.6)) await sleep(this.random.below(LONGEST_PAUSE_MS));
      }
      while (group.some(([device]) => device.awaitsAnswers)) await sleep(2);
    } while (this.#due.length > 0);
    this.#sending = undefined;
  }
}

export class PacedPublisher extends MqttPublisher {
  #due = 0;

  constructor(run: Run, options: MqttOptions, private readonly schedule: Schedule) {
    super(run, options);
  }

  override get unfinished(): number {
    return this.#due + super.unfinished;
  }

  /** A device that gets no answer before storage works again must not hold up the others. */
  get awaitsAnswers(): boolean {
    return this.online && super.unfinished > 0 && !(this.run.ledger.refusing && this.blocked);
  }

  override publish(message: Message): void {
    this.#due++;
    this.schedule.add(this, message);
  }

  send(message: Message): void {
    this.#due--;
    super.publish(message);
  }

  protected override retains({ id, stream }: Message): boolean {
    return stream.label === PARTLY_RETAINED && id % 3 === 0;
  }
}
