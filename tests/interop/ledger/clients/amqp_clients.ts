/** An AMQP publisher with confirms and a consumer with acknowledgements, each on channel 1. */
import * as amqp from "../../../amqp/support/amqp_bytes.ts";
import { AmqpClient, type Received, text } from "../../../amqp/support/client.ts";
import type { Destination, Message } from "../ledger.ts";
import type { Run } from "../run.ts";
import {
  type Behaviour,
  Client,
  type Consumer,
  FOREVER_MS,
  PASSWORD,
  type Publisher,
  TRUSTED_USER,
  TurnedAway,
} from "./client.ts";

interface AmqpOptions {
  readonly name: string;
  readonly port: number;
  readonly user?: string;
}

abstract class AmqpChannel extends Client<AmqpClient> {
  blocked = false;

  constructor(run: Run, private readonly options: AmqpOptions) {
    super(run, options.name);
  }

  /** AMQP has no sessions, so an old connection would keep its deliveries until its heartbeat fails. */
  override takeOver(): void {
    this.cut();
  }

  protected abstract opened(): void;
  protected abstract handle(method: Received): void;

  protected override open(): Promise<AmqpClient> {
    return AmqpClient.open(this.options.port);
  }

  protected override async serve(socket: AmqpClient): Promise<void> {
    const { user = TRUSTED_USER } = this.options;
    const properties = { capabilities: { "connection.blocked": true } };
    this.blocked = false;
    this.write(amqp.HEADER);
    for (;;) {
      const method = await socket.next(FOREVER_MS);
      if (!this.isCurrent(socket)) return;
      const { name } = method;
      if (name === "start") this.write(amqp.startOk({ user, password: PASSWORD, properties }));
      else if (name === "tune") this.write(amqp.join(amqp.tuneOk(0, 0, 0), amqp.open("/")));
      else if (name === "open-ok") this.write(amqp.channelOpen(1));
      else if (name === "channel.open-ok") this.opened();
      else if (name === "blocked" || name === "unblocked") this.blocked = name === "blocked";
      else if (["close", "channel.close", "cancel"].includes(name)) {
        throw new TurnedAway(`${name} ${method.code} ${method.text}`);
      } else this.handle(method);
    }
  }
}

/** It sends again what was not confirmed when its connection ended. */
export class AmqpPublisher extends AmqpChannel implements Publisher {
  #waiting: Message[] = [];
  readonly #unconfirmed = new Map<number, Message>();
  #tag = 0;

  get unfinished(): number {
    return this.#waiting.length + this.#unconfirmed.size;
  }

  publish(message: Message): void {
    if (!this.online) return void this.#waiting.push(message);
    const { stream: { area, topic }, payload, sends } = message;
    const exchange = area.kind === "amqp" ? area.name : "amq.topic";
    message.mayBeOvertaken ||= sends > 0 && this.run.ledger.refusing;
    this.run.ledger.sent(message);
    this.#unconfirmed.set(++this.#tag, message);
    const key = topic.replaceAll("/", ".");
    this.write(amqp.publish(1, exchange, key, payload, { properties: amqp.PERSISTENT }));
  }

  protected override opened(): void {
    this.write(amqp.confirmSelect(1));
  }

  protected override handle({ name, delivery, multiple }: Received): void {
    if (name === "select-ok") {
      const again = [...this.#unconfirmed.values(), ...this.#waiting];
      this.#unconfirmed.clear();
      [this.#waiting, this.#tag, this.online] = [[], 0, true];
      for (const message of again) this.publish(message);
    } else if (name === "ack" || name === "nack") {
      for (const [tag, message] of this.#unconfirmed) {
        if (multiple ? tag > delivery : tag !== delivery) continue;
        message.finished = true;
        this.#unconfirmed.delete(tag);
        this.run.ledger.answered(message, name === "ack", `basic.${name}`);
      }
    }
  }
}

export interface AmqpConsumerOptions extends AmqpOptions {
  readonly destination: Destination;
  /** Whether it rejects a message without requeueing it, instead of taking it. */
  readonly rejects?: (message: Message) => boolean;
}

/**
 * It reads the queue of its own name. A message has arrived only once it is acknowledged, so one that
 * a stalled consumer held when its connection ended has to come again.
 */
export class AmqpConsumer extends AmqpChannel implements Consumer {
  #behaviour: Behaviour = "prompt";
  #held: Received[] = [];

  constructor(run: Run, private readonly consuming: AmqpConsumerOptions) {
    super(run, consuming);
  }

  behave(behaviour: Behaviour): void {
    this.#behaviour = behaviour;
    if (behaviour === "away") return void this.leave();
    this.join();
    this.#work();
  }

  protected override opened(): void {
    this.#held = [];
    // An exclusive consumer is refused until the deliveries of the last one are back in their order.
    this.write(amqp.join(amqp.qos(1, 20), amqp.consume(1, this.name, { exclusive: true })));
  }

  protected override handle(method: Received): void {
    if (method.name === "consume-ok") this.online = true;
    if (method.name === "deliver") this.#held.push(method);
    this.#work();
  }

  #work(): void {
    if (this.#behaviour !== "prompt" || !this.online) return;
    const { destination, rejects } = this.consuming;
    for (const delivery of this.#held.splice(0)) {
      const topic = delivery.key.replaceAll(".", "/");
      const how = delivery.redelivered ? "(redelivered)" : "";
      const message = destination.receive(topic, text(delivery), how);
      const tag = delivery.delivery;
      this.write(message && rejects?.(message) ? amqp.reject(1, tag, false) : amqp.ack(1, tag));
    }
  }
}
