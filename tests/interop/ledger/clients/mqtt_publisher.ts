/** A publisher that keeps its unfinished messages over reconnects, as MQTT 4.4 asks. */
import { encodePublish, encodePubrel, type ServerPacket } from "../../../support/mqtt_bytes.ts";
import type { Message } from "../ledger.ts";
import type { Publisher } from "./client.ts";
import { describeAnswer, MqttClient } from "./mqtt_client.ts";

/** It is below the broker's Receive Maximum. */
const WINDOW = 64;

export class MqttPublisher extends MqttClient implements Publisher {
  /** What stands before each topic on the wire. */
  prefix = "";
  readonly #waiting: Message[] = [];
  /** By packet identifier, oldest first. An acknowledged message here waits for its PUBCOMP. */
  readonly #inFlight = new Map<number, Message>();
  /** The lines of the log that are about earlier connections. */
  #earlierNotices = new Set<string>();

  /** Only the broker's log tells that no answer will come before storage works again. */
  get blocked(): boolean {
    return this.#notices().some((line) => !this.#earlierNotices.has(line));
  }

  #notices(): string[] {
    return this.run.broker.lines.filter((line) =>
      line.includes("get no answer until") && line.includes(`client=${this.name} `)
    );
  }

  get unfinished(): number {
    return this.#waiting.length + this.#inFlight.size;
  }

  publish(message: Message): void {
    this.#waiting.push(message);
    this.#sendWaiting();
  }

  protected override connected(): void {
    this.online = true;
    this.#earlierNotices = new Set(this.#notices());
    for (const [packetId, message] of this.#inFlight) {
      message.mayBeOvertaken ||= this.run.ledger.refusing;
      if (message.state === "acknowledged") this.write(encodePubrel({ packetId }));
      else this.#send(message, packetId);
    }
    this.#sendWaiting();
  }

  protected override handle(packet: ServerPacket): void {
    const { ledger } = this.run;
    if (packet.type !== "puback" && packet.type !== "pubrec" && packet.type !== "pubcomp") {
      return ledger.fail(`${this.name} was sent a ${packet.type}`);
    }
    const { packetId } = packet;
    const message = this.#inFlight.get(packetId);
    const due = message?.stream.qos === 1
      ? "puback"
      : message?.state === "sent"
      ? "pubrec"
      : "pubcomp";
    if (message === undefined || packet.type !== due) {
      return ledger.fail(`${this.name} was sent a ${packet.type} that answers nothing`, message);
    }
    const accepted = packet.reasonCode < 0x80;
    if (packet.type === "pubcomp") ledger.note(message, describeAnswer(packet));
    else ledger.answered(message, accepted, describeAnswer(packet));
    if (packet.type === "pubrec" && accepted) return this.write(encodePubrel({ packetId }));
    message.finished = true;
    this.#inFlight.delete(packetId);
    this.#sendWaiting();
  }

  protected retains({ stream }: Message): boolean {
    return stream.area.retain === true;
  }

  #sendWaiting(): void {
    while (this.online && this.#waiting.length > 0 && this.#inFlight.size < WINDOW) {
      const message = this.#waiting.shift()!;
      // An identifier is used again as soon as it is free, which shows a broker that remembers it.
      let packetId = 1;
      while (this.#inFlight.has(packetId)) packetId++;
      if (message.stream.qos > 0) this.#inFlight.set(packetId, message);
      this.#send(message, packetId);
    }
  }

  #send(message: Message, packetId: number): void {
    const { stream: { topic, qos }, payload, sends } = message;
    this.run.ledger.sent(message);
    const messageExpiry = this.level === 5 ? message.stream.area.expirySeconds : undefined;
    if (messageExpiry) message.expiresAt ??= this.run.clockShiftMs + 1_000 * messageExpiry;
    this.write(encodePublish({
      level: this.level,
      topic: this.prefix + topic,
      payload,
      qos,
      retain: this.retains(message),
      dup: sends > 0,
      packetId,
      properties: { messageExpiry },
    }));
  }
}
