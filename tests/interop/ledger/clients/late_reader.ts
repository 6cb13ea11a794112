/**
 * A subscriber whose application takes a message only when it acknowledges it. What has not had its
 * turn is lost with the connection, so the broker must not count a message as safe because it was sent.
 */
import type { ServerPacket } from "../../../support/mqtt_bytes.ts";
import type { Random } from "../../../support/random.ts";
import { randomFor } from "../plan.ts";
import type { Run } from "../run.ts";
import type { Behaviour } from "./client.ts";
import { MqttReader, type ReaderOptions } from "./mqtt_reader.ts";

/** What a reader does about a new message: wait so many milliseconds, or end its connection. */
export type Habit = (random: Random) => number | "cut" | "takeOver";

export class LateReader extends MqttReader {
  readonly #choices = randomFor(this.run.plan.seed, `habit of ${this.name}`);
  #unread: { packet: ServerPacket; dueAt: number }[] = [];
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(run: Run, reading: ReaderOptions, private readonly habit: Habit) {
    super(run, reading);
  }

  /** A `silent` one reads nothing. */
  override behave(behaviour: Behaviour): void {
    super.behave(behaviour);
    this.#read();
  }

  override leave(): Promise<void> {
    clearTimeout(this.#timer);
    return super.leave();
  }

  protected override connected(sessionPresent: boolean): void {
    this.#unread = [];
    super.connected(sessionPresent);
  }

  protected override handle(packet: ServerPacket): void {
    if (!this.online) return super.handle(packet);
    const isNew = packet.type === "publish" && !packet.dup && this.behaviour !== "silent";
    const choice = isNew ? this.habit(this.#choices) : 0;
    if (typeof choice === "string") return this[choice]();
    this.#unread.push({ packet, dueAt: performance.now() + choice });
    this.#read();
  }

  #read(): void {
    clearTimeout(this.#timer);
    while (this.online && this.behaviour !== "silent" && this.#unread.length > 0) {
      const leftMs = this.#unread[0].dueAt - performance.now();
      if (leftMs > 0) return void (this.#timer = setTimeout(() => this.#read(), leftMs));
      super.handle(this.#unread.shift()!.packet);
    }
  }
}
