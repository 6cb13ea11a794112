/** A broker process with operators who may act, and ways to get it into trouble. */
import assert from "node:assert/strict";
import { fill, kept, receive } from "../../bench/support/traffic.ts";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { type BrokerOptions, BrokerProcess, configurationText } from "../support/broker_process.ts";
import { left, published, subscribed, taken } from "../support/clients.ts";
import { ask, basic, RawHttp } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { ProcessRig } from "../support/process_rig.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

export const CHANNELS = `readings: {type: append, filter: plant/+/readings}
alarms: {type: append, filter: plant/+/alarm, retention_bytes: 4KiB}
state: {type: latest, filter: plant/+/state}
welds: {type: queue, filter: shop/#, retry: {max_attempts: 1}}
`;

export const PASSWORD = "engine";

const SCOPES = {
  ada: ":all",
  newcomer: "",
  keeper: ":everything",
  reader: ":/v1",
  viewer: ":/v1/operations/overview,/v1/operations/queues/welds",
  historian: ":/v1/operations/messages",
  tester: ":/v1/actions/publish",
  runner: ":/v1,/v1/actions",
  guard: ":/v1/operations/refused",
  porter: ":/v1/operations/sessions,/v1/actions/disconnect",
};

export function by(user: keyof typeof SCOPES) {
  return basic(user, PASSWORD);
}

export class OperatedPlant extends ProcessRig {
  readonly where = { hostname: "127.0.0.1", port: this.operationsPort };
  readonly url = `http://127.0.0.1:${this.where.port}/`;
  readonly amqpPort = freePort();

  /** `more`: further top-level blocks. */
  static async open(
    { actions = true, more = "", ...config }: BrokerOptions & { actions?: boolean; more?: string } =
      {},
  ): Promise<OperatedPlant> {
    const plant = new OperatedPlant();
    const listen = (port: number) => `listen: {tcp: {address: "127.0.0.1:${port}"}}`;
    plant.broker = await BrokerProcess.start((place) => {
      const file = `${place.directory}/operators`;
      const lines = Object.entries(SCOPES).map(([name, scopes]) =>
        `${name}:${cheapHash(PASSWORD)}${scopes}\n`
      );
      Deno.writeTextFileSync(file, lines.join(""));
      const broker =
        `operations: {actions: ${actions}, password_file: ${file}, ${listen(plant.where.port)}}\n` +
        (config.provider === "memory" ? "" : `amqp: {${listen(plant.amqpPort)}}`);
      return configurationText(place, {
        channels: CHANNELS,
        broker,
        snapshotDir: `${place.directory}/snapshots`,
        ...config,
      }) + more;
    });
    return plant;
  }

  async read(route: string, headers = by("ada"), expected = 200) {
    const { status, body } = await ask(this.where, `/v1/operations/${route}`, headers);
    assert.equal(status, expected, `${route}: ${body}`);
    return status === 200 ? JSON.parse(body) : body;
  }

  /** One field of each row of a list. */
  async column(route: string, field: string): Promise<unknown[]> {
    return (await this.read(route)).rows.map((row: Record<string, unknown>) => row[field]);
  }

  /** Waits until a list has so many rows. */
  async has(route: string, rows: number): Promise<void> {
    await until(`${rows} rows in ${route}`, async () => (await this.read(route)).matched === rows);
  }

  /** The status, and how many things were changed. */
  async act(name: string, body: unknown, headers = {}): Promise<[number, number?]> {
    using http = await RawHttp.open(this.where);
    const text = JSON.stringify(body);
    const fields = Object.entries({
      Host: "127.0.0.1",
      "Content-Type": "application/json",
      "Content-Length": new Blob([text]).size,
      ...by("ada"),
      ...headers,
    });
    await http.write(
      `POST /v1/actions/${name} HTTP/1.1\r\n${
        fields.map((field) => field.join(": ")).join("\r\n")
      }\r\n\r\n${text}`,
    );
    const { status, body: answer } = await http.answer();
    return [401, 403].includes(status) ? [status] : [status, JSON.parse(answer).done];
  }

  /** Dead letters of `welds`, which has to be empty. The topic of each ends in its number. */
  async failJobs(count: number): Promise<void> {
    using worker = await WireClient.connected(this.port);
    const properties = { userProperties: [["order", "A-17"]] as [string, string][] };
    for (let i = 1; i <= count; i++) {
      await published(worker, `shop/${i}`, `{"seam":"S${i}","amps":180}`, { properties });
    }
    await subscribed(worker, "$saguin/queue/welds");
    await receive(
      worker,
      count,
      ({ properties: { responseTopic, correlationData } }) =>
        worker.publish({
          topic: responseTopic!,
          payload: "return",
          properties: { correlationData },
        }),
    );
    await this.has("queues/welds?list=jobs", 0);
    await left(worker);
  }

  /** Messages `m1`, `m2`, ... that went to `orders` and `audit`, and from `orders` on to `failed`. */
  async rejectMessages(count: number, args = {}): Promise<AmqpClient> {
    const client = await AmqpClient.connected(this.amqpPort);
    const dying = { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "failed" };
    await client.declare("failed", { durable: true });
    await client.declare("orders", { durable: true, args: { ...dying, ...args } });
    await client.declare("audit", { durable: true });
    for (const queue of ["orders", "audit"]) {
      await client.call(amqp.queueBind(1, queue, "amq.direct", "new"), "bind-ok");
    }
    for (let i = 1; i <= count; i++) {
      await client.send(
        amqp.publish(1, "amq.direct", "new", `m${i}`, { properties: amqp.PERSISTENT }),
      );
      await client.get("orders");
      await client.send(amqp.reject(1, i, false));
    }
    await this.has("amqp-messages?queue=failed", count);
    return client;
  }

  /** A session that is away with a delivery on its wire, and that retention of `alarms` has passed. */
  async passReader(clientId: string): Promise<void> {
    const client = await kept(this.port, clientId);
    await subscribed(client, "plant/+/alarm");
    await fill(this.port, 0, 2, () => "plant/press/alarm");
    await taken(client);
    await left(client);
    await fill(this.port, 0, 20, () => "plant/press/alarm", { payload: "overheated ".repeat(60) });
    await until(
      "retention to pass it",
      async () => (await this.read("consumers/list")).rows[0].missed > 0,
    );
  }
}
