/** What all clients of a run share: they connect again by themselves, as devices do. */
import { ConnectionEnded as AmqpEnded } from "../../../amqp/support/client.ts";
import type { Random } from "../../../support/random.ts";
import { sleep } from "../../../support/wait.ts";
import { ConnectionEnded as MqttEnded } from "../../../support/wire.ts";
import type { Message } from "../ledger.ts";
import type { Run } from "../run.ts";

const RETRY_MS = 50;
/** A client waits for its next packet as long as the run lasts. */
export const FOREVER_MS = 2 ** 30;
export const PASSWORD = "ledger";
/** The user who may do everything, where there is an ACL file. */
export const TRUSTED_USER = "plant";

/** The broker refused or ended a connection in words. */
export class TurnedAway extends Error {}

const CONNECTION_ERRORS = [
  TurnedAway,
  MqttEnded,
  AmqpEnded,
  Deno.errors.ConnectionRefused,
  Deno.errors.ConnectionReset,
  Deno.errors.NotConnected,
  Deno.errors.BrokenPipe,
  Deno.errors.BadResource,
  Deno.errors.Interrupted,
];

function endsConnection(error: unknown): boolean {
  return CONNECTION_ERRORS.some((kind) => error instanceof kind);
}

export interface Socket extends Disposable {
  send(bytes: Uint8Array): Promise<void>;
}

export abstract class Client<S extends Socket = Socket> {
  /** It is connected, and has subscribed to what it reads. */
  online = false;
  /** It is meant to be connected. */
  wanted = false;
  /** How many connections and attempts have ended. */
  setbacks = 0;
  lastEnd = "it has not tried yet";
  #socket: S | undefined;
  #loop: Promise<void> | undefined;
  #writes = Promise.resolve();
  #abandon = () => {};
  #abandoned: S[] = [];

  constructor(protected readonly run: Run, readonly name: string) {}

  /** The generator for the choices about this client. */
  get random(): Random {
    return this.run.random;
  }

  protected abstract open(): Promise<S>;
  /** Speaks on a new connection until that ends, or until `isCurrent` denies it. */
  protected abstract serve(socket: S): Promise<void>;

  join(): void {
    this.wanted = true;
    this.#loop ??= this.#stayConnected();
  }

  async leave(): Promise<void> {
    this.wanted = false;
    this.cut();
    for (const socket of this.#abandoned.splice(0)) socket[Symbol.dispose]();
    await this.#loop;
  }

  /** Closes the socket without a word. What was not read yet is lost. */
  cut(): void {
    this.#socket?.[Symbol.dispose]();
    this.#giveUp();
  }

  /** Connects anew while the broker still believes in the old connection. */
  takeOver(): void {
    if (this.#socket !== undefined) this.#abandoned.push(this.#socket);
    this.#giveUp();
  }

  protected isCurrent(socket: S): boolean {
    return socket === this.#socket;
  }

  /** Writes behind all earlier writes. The reading side notices a connection that has ended. */
  protected write(bytes: Uint8Array): void {
    const socket = this.#socket;
    this.#writes = this.#writes.then(() => socket?.send(bytes)).catch((error) =>
      this.#ended(error)
    );
  }

  #giveUp(): void {
    this.#socket = undefined;
    this.online = false;
    this.#abandon();
  }

  #ended(error: unknown): void {
    if (!endsConnection(error)) this.run.ledger.fail(`${this.name}: ${(error as Error).stack}`);
  }

  async #stayConnected(): Promise<void> {
    while (this.wanted) {
      try {
        const socket = this.#socket = await this.open();
        this.#writes = Promise.resolve();
        const abandoned = new Promise<void>((resolve) => this.#abandon = resolve);
        if (this.wanted) await Promise.race([this.serve(socket), abandoned]);
      } catch (error) {
        this.lastEnd = (error as Error).message;
        this.#ended(error);
      }
      this.cut();
      this.setbacks++;
      await sleep(RETRY_MS);
    }
    this.#loop = undefined;
  }
}

export interface Publisher extends Client {
  /** How many messages wait for their last answer. */
  readonly unfinished: number;
  /** The broker has said that it does not read this publisher for now. */
  readonly blocked?: boolean;
  publish(message: Message): void;
}

/**
 * A `silent` consumer acknowledges nothing. One that goes `half` the way sends PUBREC and keeps back
 * PUBCOMP. Both catch up when they become `prompt` again.
 */
export type Behaviour = "prompt" | "away" | "silent" | "half";

export interface Consumer extends Client {
  behave(behaviour: Behaviour): void;
}
