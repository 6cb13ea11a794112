/** A broker whose phone listens to one alert about losses. */
import { cheapHash } from "../auth/cheap_hash.ts";
import { ask, basic } from "../support/http.ts";
import { InProcessServer, SECOND, type ServerOptions } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

export class LossSite extends InProcessServer {
  #phone: WireClient;
  readonly #heard = new Set<string>();

  /** @param alert the kind and the subject of the alert that the phone listens to */
  constructor(private readonly alert: string, options: ServerOptions) {
    super(options);
  }

  /** Starts it with a further operator, `viewer`, who may not see client ids. */
  async opened(): Promise<this> {
    const viewer = `viewer:${cheapHash("secret")}:/v1/operations/overview\n`;
    Deno.writeTextFileSync(`${this.place.directory}/operators`, viewer, { append: true });
    await this.start();
    return this;
  }

  get lastAlert() {
    return JSON.parse([...this.#heard].at(-1));
  }

  override async start(): Promise<void> {
    await super.start();
    this.#phone = await this.subscriber("phone", `$SYS/alerts/broker/${this.alert}`, {
      sessionExpiry: 0,
    }, 0);
  }

  override stop(): Promise<void> {
    this.#phone.close();
    return super.stop();
  }

  connect(clientId: string, more = {}): Promise<WireClient> {
    const properties = { sessionExpiry: 604_800, ...more };
    return WireClient.connected(this.port, { clientId, cleanStart: false, properties });
  }

  async subscriber(clientId: string, filter: string, properties = {}, qos = 1) {
    const client = await this.connect(clientId, properties);
    await client.subscribe({ packetId: 1, subscriptions: [{ filter, qos }] });
    while ((await client.next()).type !== "suback");
    return client;
  }

  /** Subscribes, and leaves without an acknowledgement. */
  async visit(clientId: string, filter: string, properties = {}): Promise<void> {
    (await this.subscriber(clientId, filter, properties)).close();
    await until("the absence", () => this.broker.sessions.get(clientId).link === undefined);
  }

  async send(topic: string, count: number, more = {}): Promise<void> {
    for (; count > 0; count -= 5) {
      await this.publish(...Array(Math.min(5, count)).fill([topic, "x".repeat(10_000), more]));
    }
  }

  /** Lets time pass, and returns the new messages of the alert: its text, or "resolved". */
  async alerts(afterMs = 20 * SECOND): Promise<string[]> {
    for (const ms of [afterMs, 4 * SECOND, 4 * SECOND]) {
      await this.time.leap(ms);
      await this.written();
    }
    const before = this.#heard.size;
    await this.#phone.pingreq();
    for (let packet; (packet = await this.#phone.next()).type === "publish";) {
      this.#heard.add(new TextDecoder().decode(packet.payload));
    }
    return [...this.#heard].slice(before).map((text) => JSON.parse(text))
      .map(({ state, value }) => state === "firing" ? value : state);
  }

  /** Storage commits in order, so this waits for the writes that have begun. */
  written(): Promise<void> {
    return new Promise((settled) =>
      this.broker.providers.get("store").submit({ rows: [], bytes: 0, settled })
    );
  }

  /** Starts again with what the database holds now, as after a kill. */
  async crash(downtimeMs: number): Promise<void> {
    const { database } = this.place;
    await this.written();
    this.sql(`VACUUM INTO '${database}.copy'`);
    await this.stop();
    Deno.renameSync(`${database}.copy`, database);
    this.time.passAtOnce(downtimeMs);
    await this.start();
  }

  async counted(reason: string): Promise<number> {
    const where = { hostname: "127.0.0.1", port: this.operationsPort };
    const { body } = await ask(where, "/metrics", basic("operator", "secret"));
    const series = reason.replace(/ (\w+)/, '{cause="$1"}');
    return Number(body.split(`\n${series} `)[1].split("\n")[0]);
  }
}
