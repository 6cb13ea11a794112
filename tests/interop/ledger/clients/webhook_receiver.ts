/**
 * The server behind a webhook. A message has arrived only when the server has answered its request
 * with 200. Some requests get 503, and some lose their connection after they were read.
 */
import { createServer, type ServerResponse } from "node:http";
import { json } from "node:stream/consumers";
import { freePort } from "../../../support/ports.ts";
import type { Random } from "../../../support/random.ts";
import type { Destination } from "../ledger.ts";
import { randomFor } from "../plan.ts";
import { type Behaviour, Client, type Consumer, type Socket } from "./client.ts";

const FAILURE_CHANCE = 0.1;

interface Batch {
  readonly records: readonly { readonly topic: string; readonly payload: string }[];
}

export class WebhookReceiver extends Client implements Consumer, Disposable {
  readonly port = freePort();
  /** It is set once the run has started. */
  destination: Destination | undefined;
  /** The broker's timing decides which request meets which draw, so no step draws from this. */
  readonly #failures = randomFor(this.run.plan.seed, `failures of ${this.name}`);
  #behaviour: Behaviour = "prompt";
  #withheld: (() => void)[] = [];
  readonly #server = createServer((request, response) => {
    if (!this.online) return void response.destroy();
    json(request).then((batch) => {
      const answer = () => this.#answer(batch as Batch, response);
      if (this.#behaviour === "silent") this.#withheld.push(answer);
      else answer();
    }, (error) => {
      // A killed broker resets its connection, which aborts even a request that has arrived whole.
      if (error instanceof SyntaxError) this.run.ledger.fail(`${this.name} got no JSON: ${error}`);
    });
  }).listen(this.port, "127.0.0.1");

  override get random(): Random {
    return this.run.httpRandom;
  }

  behave(behaviour: Behaviour): void {
    this.#behaviour = behaviour;
    if (behaviour === "away") return void this.leave();
    this.join();
    if (behaviour !== "silent") { for (const answer of this.#withheld.splice(0)) answer(); }
  }

  /** The broker opens the connections. This "socket" stands for all of them. */
  protected override open(): Promise<Socket> {
    return Promise.resolve({
      send: () => Promise.reject(new Error("a receiver only answers requests")),
      [Symbol.dispose]: () => {
        this.#withheld = [];
        this.#server.closeAllConnections();
      },
    });
  }

  protected override serve(socket: Socket): Promise<void> {
    this.online = this.isCurrent(socket);
    return this.online ? new Promise(() => {}) : Promise.resolve();
  }

  #answer({ records }: Batch, response: ServerResponse): void {
    // The broker has given up on a request that was withheld, and has to send its records again.
    if (response.socket?.destroyed !== false) return;
    if (this.#failures.chance(FAILURE_CHANCE)) {
      return void (this.#failures.chance(0.5) ? response.destroy() : response.writeHead(503).end());
    }
    for (const { topic, payload } of records) this.destination!.receive(topic, payload);
    response.writeHead(200).end();
  }

  [Symbol.dispose](): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}
