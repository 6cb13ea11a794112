/** JetStream over the protocol of NATS itself, which pipelines where its MQTT port does not. */
import { Buffer } from "node:buffer";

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

  /** Asks something about a stream; the number of its messages, where the answer has it. */
  static async stream(
    port: number,
    verb: "CREATE" | "PURGE" | "INFO",
    name = "own",
  ): Promise<number | undefined> {
    using client = await JetStream.open(port);
    const body = verb === "CREATE" ? '{"name":"own","subjects":["own"],"storage":"file"}' : "";
    await client.#write(Buffer.from(client.#request(`$JS.API.STREAM.${verb}.${name}`, body)));
    return JSON.parse((await client.#answers())[0]).state?.messages;
  }

  static async createQueue(port: number): Promise<void> {
    using client = await JetStream.open(port);
    const worker = { durable_name: "workers", ack_policy: "explicit" };
    const requests = {
      "STREAM.CREATE.jobs": {
        name: "jobs",
        subjects: ["jobs"],
        storage: "file",
        retention: "workqueue",
      },
      "CONSUMER.DURABLE.CREATE.jobs.workers": { stream_name: "jobs", config: worker },
    };
    for (const [subject, body] of Object.entries(requests)) {
      await client.#write(Buffer.from(client.#request(`$JS.API.${subject}`, JSON.stringify(body))));
      await client.#answers();
    }
  }

  /** Takes one job at a time while `goesOn`, which hears how many answers were confirmed. */
  async work(goesOn: (done: number) => boolean): Promise<void> {
    const pull = this.#request("$JS.API.CONSUMER.MSG.NEXT.jobs.workers", "1");
    await this.#write(Buffer.from(pull));
    for (let isWorking = true; isWorking;) {
      const heads = (await this.#answers("MSG ")).map((line) => line.split(" "));
      const job = heads.find(([, subject]) => subject === "jobs");
      isWorking = goesOn(heads.length - (job ? 1 : 0)) || job === undefined;
      if (job) {
        await this.#write(Buffer.from(this.#request(job[3], "+ACK") + (isWorking ? pull : "")));
      }
    }
  }

  /** Keeps `window` publishes under way while `goesOn`, which hears how many were answered, and awaits the rest. */
  async publish(
    window: number,
    goesOn: (answered: number) => boolean,
    subject = "own",
  ): Promise<void> {
    const one = this.#request(subject, "x".repeat(PUBLISH_BYTES));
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

  async #answers(start = "{"): Promise<string[]> {
    for (;;) {
      const count = await this.socket.read(this.#buffer);
      if (count === null) throw new Error("NATS closed the connection");
      const text = this.#rest + this.#buffer.toString("latin1", 0, count);
      if (/"error"|-ERR/.test(text)) throw new Error(`NATS refused: ${text}`);
      const lines = text.split("\r\n");
      this.#rest = lines.pop()!;
      const answers = lines.filter((line) => line.startsWith(start));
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

/** Jobs a second, while a producer refills the queue as that of support/workers.ts does. */
export async function workJetStream(port: number, workers: number, measure: number) {
  const refill = 256;
  using producer = await JetStream.open(port);
  const produce = (count: number) => producer.publish(count, () => false, "jobs");
  await produce(2_000);
  const from = performance.now() + measure / 3;
  let [taken, done, producing] = [0, 0, Promise.resolve()];
  await Promise.all(Array.from({ length: workers }, async () => {
    using worker = await JetStream.open(port);
    await worker.work((count) => {
      for (taken += count; taken >= refill; taken -= refill) {
        producing = producing.then(() => produce(refill));
      }
      const spent = performance.now() - from;
      if (spent >= 0 && spent < measure) done += count;
      return spent < measure;
    });
  }));
  await producing;
  await JetStream.stream(port, "PURGE", "jobs");
  return done / measure * 1000;
}
