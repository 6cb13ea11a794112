/** A broker process that prints a link with a token. */
import assert from "node:assert/strict";
import { BrokerProcess } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";

export class ShortStart implements AsyncDisposable {
  broker!: BrokerProcess;
  link = "";
  readonly url = `http://127.0.0.1:${freePort()}`;

  /**
   * @param broker one more line below `broker`
   * @param more further top-level blocks
   * @param command what to run in place of today's broker
   */
  static async open(broker = "", more = "", command?: readonly string[]): Promise<ShortStart> {
    const start = new ShortStart();
    const text = ({ port, database }) => `broker:
  mqtt: {listen: {tcp: {address: "127.0.0.1:${port}"}}}
  operations: {listen: {tcp: {address: "${new URL(start.url).host}"}}}
  storage: {providers: {disk: {type: sqlite, file_path: ${database}}}}
  start_link: true
  ${broker}
${more}\n`;
    start.broker = await BrokerProcess.start(text, undefined, command && (() => command));
    await start.#readLink();
    return start;
  }

  async #readLink(): Promise<void> {
    this.link = /http\S+/.exec(await this.broker.line(/^ +Page /))![0];
  }

  /** Stops the broker and starts it again, which changes the token. */
  async restart(): Promise<void> {
    await this.broker.stop();
    this.broker.lines.length = 0;
    await this.broker.startAgain();
    await this.#readLink();
  }

  get port(): number {
    return this.broker.port;
  }

  get token(): string {
    return this.link.split("#token=")[1];
  }

  /** Sends a request with the token. A `body` makes it a POST. */
  ask(path: string, body?: object, headers = {}): Promise<Response> {
    return fetch(`${this.url}/v1/${path}`, {
      headers: {
        authorization: `Bearer ${this.token}`,
        "content-type": "application/json",
        ...headers,
      },
      ...body && { method: "POST", body: JSON.stringify(body) },
    });
  }

  async status(path: string, body?: object, headers = {}): Promise<number> {
    const response = await this.ask(path, body, headers);
    await response.body?.cancel();
    return response.status;
  }

  async read(route: string) {
    const response = await this.ask(`operations/${route}`);
    const text = await response.text();
    assert.equal(response.status, 200, `${route}: ${text}`);
    return JSON.parse(text);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.broker[Symbol.asyncDispose]();
  }
}
