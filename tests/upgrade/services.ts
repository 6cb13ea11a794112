/** What the release of schema 22 added to the stored data: users, virtual hosts, presence and webhooks. */
import assert from "node:assert/strict";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { Receiver } from "../bridge/receiver.ts";
import type { Place } from "../support/broker_process.ts";
import { left, published, subscribed, taken } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";

export class Services {
  readonly #operationsPort = freePort();
  readonly #receiverPort = freePort();

  /** Without a database, a broker has no run-time users, AMQP or lasting outage buffer. */
  constructor(private readonly amqpPort: number | undefined, private readonly seconds: number) {}

  /** The blocks below `broker`. */
  blocks({ directory }: Place): string {
    const presence = `presence: {offline_expiry: ${this.seconds}s}`;
    if (this.amqpPort === undefined) return presence;
    const operators = `${directory}/operators.passwd`;
    const hash = cheapHash("secret");
    Deno.writeTextFileSync(operators, `api:${hash}:everything\nv1:${hash}:/v1/users\n`, {
      mode: 0o600,
    });
    const listen = { tcp: { address: `127.0.0.1:${this.#operationsPort}` } };
    const operations = JSON.stringify({ listen, actions: true, password_file: operators });
    return `${presence}\nauth: {users: {}}\noperations: ${operations}`;
  }

  bridges(): string {
    // A written `keep` has no age limit, so the buffered message stays in the fixture.
    const buffered = this.amqpPort === undefined ? [] : [{ filter: "bell", keep: "1MiB" }];
    const topics = [{ filter: "events/#" }, ...buffered].map((rule) => ({
      direction: "out",
      ...rule,
    }));
    const peer = `http://127.0.0.1:${this.#receiverPort}/`;
    const hook = { peer, retry_min: "10ms", retry_max: "50ms", topics };
    return `bridges: ${JSON.stringify({ hook })}\n`;
  }

  async store(port: number): Promise<void> {
    using receiver = new Receiver(this.#receiverPort);
    using sensor = await WireClient.connected(port, { clientId: "sensor" });
    await published(sensor, "events/a", "posted");
    await receiver.upTo("events/a=posted");
    receiver.answer = () => 503;
    await published(sensor, "events/a", "waiting");
    await published(sensor, "bell", "waiting");
    await left(sensor);
    if (this.amqpPort === undefined) return;

    await this.#ask("POST", "/v1/users/add", { name: "guest", password: "guest" });
    await this.#ask("POST", "/v1/users/add", { name: "AA:BB", password: "hörse" });
    await this.#ask("POST", "/v1/users/add", { name: "barred", password: "x", disabled: true });
    await this.#ask("PUT", "/api/vhosts/shop", {});
    const policy = { pattern: "^orders$", definition: { "max-length": 2 } };
    await this.#ask("PUT", "/api/policies/shop/short", policy);
    using client = await AmqpClient.connected(this.amqpPort, { vhost: "shop" });
    await client.declare("orders", { durable: true });
    await order(client, "1", "2");
  }

  async find(port: number): Promise<void> {
    using receiver = new Receiver(this.#receiverPort);
    const waiting = [...this.amqpPort === undefined ? [] : ["bell=waiting"], "events/a=waiting"];
    assert.deepEqual((await receiver.upTo(...waiting)).sort(), waiting);
    using client = await WireClient.connected(port);
    await subscribed(client, "$SYS/presence/clients/sensor");
    const { payload } = await taken(client, "$SYS/presence/clients/sensor");
    const { status, reason } = JSON.parse(new TextDecoder().decode(payload));
    assert.deepEqual([status, reason], ["offline", "normal"]);
    if (this.amqpPort === undefined) return;

    const logins = [
      ["AA:BB", "hörse", 0],
      ["AA:BB", "horse", 0x86],
      ["barred", "x", 0x86],
    ] as const;
    for (const [userName, password, code] of logins) {
      using user = await WireClient.open(port);
      await user.connect({ userName, password });
      await user.expectConnack(code);
    }
    using shop = await AmqpClient.connected(this.amqpPort, { vhost: "shop" });
    await order(shop, "3");
    assert.deepEqual(await shop.drain("orders"), ["2", "3"]);
  }

  /** The operators are named after the first level of the paths that they may use. */
  async #ask(method: string, path: string, body: object): Promise<void> {
    const login = btoa(`${path.split("/")[1]}:secret`);
    const answer = await fetch(`http://127.0.0.1:${this.#operationsPort}${path}`, {
      method,
      headers: { "content-type": "application/json", authorization: `Basic ${login}` },
      body: JSON.stringify(body),
    });
    const text = await answer.text();
    assert.ok(answer.ok, `${path}: ${answer.status} ${text}`);
  }
}

async function order(client: AmqpClient, ...bodies: string[]): Promise<void> {
  await client.call(amqp.confirmSelect(1), "select-ok");
  for (const body of bodies) {
    await client.call(
      amqp.publish(1, "", "orders", body, { properties: { deliveryMode: 2 } }),
      "ack",
    );
  }
}
