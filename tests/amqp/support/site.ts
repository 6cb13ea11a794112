/** The executable with MQTT, AMQP, HTTP, the management API and an ACL file, used by several users at once. */
import assert from "node:assert/strict";
import { cheapHash } from "../../auth/cheap_hash.ts";
import type { WrittenRule } from "../../auth/acl/oracle.ts";
import { type BrokerOptions, BrokerProcess } from "../../support/broker_process.ts";
import { configuration, SECRET, write } from "../../support/guarded.ts";
import { askAt } from "../../http/gateway.ts";
import { basic, type RawAnswer } from "../../support/http.ts";
import { Metrics } from "../../support/metrics.ts";
import type { ConnectOptions, PublishOptions } from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { ProcessRig } from "../../support/process_rig.ts";
import { WireClient } from "../../support/wire.ts";
import * as amqp from "./amqp_bytes.ts";
import { AmqpClient } from "./client.ts";

export type Rule = WrittenRule & { readonly amqp?: string; readonly vhost?: string };

/** The rules of each user. Everybody may also log in by AMQP. */
export type Rules = Readonly<Record<string, readonly Rule[]>>;

export const ALL_NAMES: Rule = { amqp: "*", allow: ["configure", "write", "read"] };
export const ALL_TOPICS: Rule = { topic: "#", allow: ["write", "read"] };

function aclText(rules: Rules, keys: object): string {
  const connect = { broker: "amqp", allow: ["connect"] };
  const names = Object.keys(rules);
  return JSON.stringify({
    roles: Object.fromEntries(names.map((user) => [user, [connect, ...rules[user]]])),
    users: Object.fromEntries(names.map((user) => [user, [user]])),
    ...keys,
  });
}

export class RightsSite extends ProcessRig {
  readonly #amqp = new Map<string, AmqpClient>();
  readonly #mqtt = new Map<string, WireClient>();
  readonly amqpPort = freePort();
  readonly applicationPort = freePort();

  static async start(rules: Rules, config: BrokerOptions = {}, amqpKeys = ""): Promise<RightsSite> {
    const site = new RightsSite();
    const { amqpPort, operationsPort, applicationPort } = site;
    const files = { users: Object.keys(rules), acl: aclText(rules, {}) };
    site.broker = await BrokerProcess.start((place) => {
      write(place, files);
      const operators = `${place.directory}/operators`;
      Deno.writeTextFileSync(operators, `operator:${cheapHash(SECRET)}:all\n`, { mode: 0o600 });
      const listen = (port: number) => `listen: {tcp: {address: "127.0.0.1:${port}"}}`;
      return configuration(place, files, {
        provider: "sqlite",
        channels: undefined,
        broker: `amqp: {${listen(amqpPort)}, ${amqpKeys}}\nhttp: {${listen(applicationPort)}}\n` +
          `operations: {${listen(operationsPort)}, password_file: ${operators}, actions: true}`,
        ...config,
      });
    });
    await site.broker.line(/listening for AMQP/);
    return site;
  }

  /** Puts another ACL file in force. `keys` are its further top-level keys. */
  async reload(rules: Rules, keys: object = {}): Promise<void> {
    write(this.broker.place, { acl: aclText(rules, keys) });
    await this.broker.reload();
  }

  /** Kills the broker and starts it again. */
  async crash(): Promise<void> {
    this.#hangUp();
    await this.broker.restart("kill", { awaited: /listening for AMQP/ });
  }

  /** The user's one AMQP connection. `ann@shop` stands for the user `ann` in the virtual host `shop`. */
  async amqp(user: string): Promise<AmqpClient> {
    let client = this.#amqp.get(user);
    const [name, vhost] = user.split("@");
    client ??= await AmqpClient.connected(this.amqpPort, { user: name, vhost, password: SECRET });
    this.#amqp.set(user, client);
    return client;
  }

  /** Sends methods on a channel of their own, and says whether they were done, returned or refused. */
  async attempt(user: string, ...methods: Uint8Array[]): Promise<"done" | "returned" | number> {
    const client = await this.amqp(user);
    await client.send(...methods, amqp.channelClose(1));
    let outcome: "done" | "returned" | number = "done";
    for (;;) {
      const { name, code } = await client.next();
      if (name === "channel.close-ok") break;
      if (name === "return") outcome = "returned";
      if (name !== "channel.close") continue;
      outcome = code;
      await client.send(amqp.channelCloseOk(1));
    }
    await client.openChannel(1);
    return outcome;
  }

  async does(user: string, ...methods: Uint8Array[]): Promise<void> {
    assert.equal(await this.attempt(user, ...methods), "done");
  }

  async drain(user: string, queue: string): Promise<string[]> {
    return await (await this.amqp(user)).drain(queue);
  }

  /** Rejects all that a queue holds, and waits until the dead letters have had their try. */
  async rejectAll(user: string, queue: string): Promise<void> {
    const client = await this.amqp(user);
    for (let got; (got = await client.get(queue)).name === "get-ok";) {
      await client.send(amqp.reject(1, got.delivery, false));
    }
    await this.does(user);
  }

  /** A further MQTT connection, which the caller closes. */
  connect(user: string, options: ConnectOptions = {}): Promise<WireClient> {
    return WireClient.connected(this.port, { userName: user, password: SECRET, ...options });
  }

  /** Publishes over the user's own MQTT connection, at QoS 1 by default. Returns whether it was accepted. */
  async publish(user: string, options: PublishOptions): Promise<boolean> {
    const client = this.#mqtt.get(user) ?? await this.connect(user, { clientId: user });
    this.#mqtt.set(user, client);
    await client.publish({ qos: 1, payload: options.topic, ...options });
    const { reasonCode } = await client.expect(options.qos === 2 ? "pubrec" : "puback");
    if (options.qos === 2 && reasonCode < 0x80) {
      await client.pubrel(1);
      await client.expectPubcomp(1);
    }
    return reasonCode < 0x80;
  }

  /** Sends a request to the listener for applications. It is a POST if it has a body. */
  async overHttp(user: string, target: string, body?: string): Promise<RawAnswer> {
    const method = body === undefined ? "GET" : "POST";
    return await askAt(this.applicationPort, method, target, { user, body });
  }

  /** Publishes as an operator through the management API, and returns the status. */
  async publishByApi(exchange: string, key: string, payload: string): Promise<number> {
    const body = { routing_key: key, payload, payload_encoding: "string", properties: {} };
    const response = await this.#fetch(`api/exchanges/%2F/${exchange}/publish`, {
      method: "POST",
      body: JSON.stringify(body),
    });
    return response.status;
  }

  async addHost(name: string): Promise<void> {
    const response = await this.#fetch(`api/vhosts/${name}`, { method: "PUT" });
    assert.equal(response.status, 201);
  }

  async metrics(): Promise<Metrics> {
    return Metrics.parse((await this.#fetch("metrics")).body);
  }

  #fetch(path: string, request: RequestInit = {}) {
    return this.askOperations(`/${path}`, { ...request, headers: basic("operator", SECRET) });
  }

  #hangUp(): void {
    for (const client of [...this.#amqp.values(), ...this.#mqtt.values()]) client[Symbol.dispose]();
    this.#amqp.clear();
    this.#mqtt.clear();
  }

  override [Symbol.asyncDispose](): Promise<void> {
    this.#hangUp();
    return super[Symbol.asyncDispose]();
  }
}

/** Declares a durable queue and binds it. */
export function boundQueue(queue: string, key: string, exchange = "amq.topic"): Uint8Array[] {
  return [amqp.queueDeclare(1, queue, { durable: true }), amqp.queueBind(1, queue, exchange, key)];
}
