/** JetStream over the protocol of NATS itself, which pipelines where its MQTT port does not. */
import { Buffer } from "node:buffer";
import { median } from "../support/measure.ts";

const PUBLISH_BYTES = 128;

/** A connection whose requests are answered with one line of JSON each. */
export class JetStream implements Disposable {
  readonly #inbox = `i${crypto.randomUUID().slice(0, 8)}`;
  readonly #buffer = Buffer.alloc(64 * 1024);
  #rest = "";

  private constructor(private readonly socket: Deno.TcpConn) {}

  static async open(port: number): Promise<JetStream> {
    const client = new JetStream(await Deno.connect({ hostname: "127.0.0.1", port }));
    client.socket.setNoDelay(true);
    await client.#write(Buffer.from(`CONNECT {"verbose":false}\r\nSUB ${client.#inbox} 1\r\n`));
    return client;
  }

  /** Asks something about the one stream of the bench; the number of its messages, where the answer has it. */
  static async stream(
    port: number,
    verb: "CREATE" | "PURGE" | "INFO",
  ): Promise<number | undefined> {
    using client = await JetStream.open(port);
    const body = verb === "CREATE" ? '{"name":"own","subjects":["own"],"storage":"file"}' : "";
    await client.#write(Buffer.from(client.#request(`$JS.API.STREAM.${verb}.own`, body)));
    return JSON.parse((await client.#answers())[0]).state?.messages;
  }

  /** Keeps `window` publishes under way while `goesOn`, which hears how many were answered, and awaits the rest. */
  async publish(window: number, goesOn: (answered: number) => boolean): Promise<void> {
    const one = this.#request("own", "x".repeat(PUBLISH_BYTES));
    const all = Buffer.from(one.repeat(window));
    await this.#write(all);
    for (let out = window; out > 0;) {
      const { length } = await this.#answers();
      if (goesOn(length)) await this.#write(all.subarray(0, length * one.length));
      else out -= length;
    }
  }

  #request(subject: string, body: string): string {
    return `PUB ${subject} ${this.#inbox} ${body.length}\r\n${body}\r\n`;
  }

  async #answers(): Promise<string[]> {
    for (;;) {
      const count = await this.socket.read(this.#buffer);
      if (count === null) throw new Error("NATS closed the connection");
      const text = this.#rest + this.#buffer.toString("latin1", 0, count);
      if (/"error"|-ERR/.test(text)) throw new Error(`NATS refused: ${text}`);
      const lines = text.split("\r\n");
      this.#rest = lines.pop()!;
      const answers = lines.filter((line) => line.startsWith("{"));
      if (answers.length > 0) return answers;
    }
  }

  async #write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) at += await this.socket.write(bytes.subarray(at));
  }

  [Symbol.dispose](): void {
    this.socket.close();
  }
}

export type Load = Record<"connections" | "window" | "warmup" | "measure", number>;

/** Answers a second, and the microseconds between two of them, which a lone publisher waits. */
export async function loadJetStream(port: number, { connections, window, warmup, measure }: Load) {
  const from = performance.now() + warmup;
  const waits: number[] = [];
  let answered = 0;
  let last = from;
  await Promise.all(Array.from({ length: connections }, async () => {
    using client = await JetStream.open(port);
    await client.publish(window, (count) => {
      const now = performance.now();
      if (now < from) return true;
      answered += count;
      waits.push(now - last);
      last = now;
      return now < from + measure;
    });
  }));
  await JetStream.stream(port, "PURGE");
  return { rate: answered / (last - from) * 1000, p50: median(waits) * 1000 };
}
