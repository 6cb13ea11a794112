/** A broker that takes tokens on MQTT, AMQP and HTTP. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { askAt } from "../../http/gateway.ts";
import { health } from "../../interop/postgresql/support/plant.ts";
import type { BrokerOptions } from "../../support/broker_process.ts";
import { configuration, type Files, Guarded, SECRET } from "../../support/guarded.ts";
import { basic } from "../../support/http.ts";
import type { ConnectOptions } from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { ProcessRig } from "../../support/process_rig.ts";
import type { WireClient } from "../../support/wire.ts";

export const KEPT = { cleanStart: false, properties: { sessionExpiry: 3_600 } };

export class TokenSite extends ProcessRig {
  readonly #ports = { amqp: freePort(), http: freePort(), operations: this.operationsPort };
  guarded!: Guarded;

  private constructor(private readonly files: Files, private readonly storage: BrokerOptions) {
    super();
  }

  /** @param jwt the keys of `broker.auth.jwt`, separated by commas */
  static async start(
    jwt: string,
    files: Files = {},
    storage: BrokerOptions = {},
  ): Promise<TokenSite> {
    const site = new TokenSite(files, storage);
    site.guarded = await Guarded.start(files, site.#options(jwt));
    site.broker = site.guarded.broker;
    await site.broker.line(/the broker is running/);
    return site;
  }

  /** Starts a broker that waits for another one to give up the storage. */
  static async standBy(jwt: string, storage: BrokerOptions): Promise<TokenSite> {
    const site = new TokenSite({}, storage);
    const waits = async () => await health(site.#ports) === "503 standby";
    site.guarded = await Guarded.start({}, site.#options(jwt), waits);
    site.broker = site.guarded.broker;
    return site;
  }

  #options(jwt: string | undefined): BrokerOptions {
    const served = ([name]: [string, number]) =>
      name !== "amqp" || this.storage.provider !== "memory";
    const actions = ", actions: true, password_file: admins";
    const services = Object.entries(this.#ports).filter(served).map(([name, port]) =>
      `${name}: {listen: {tcp: {address: "127.0.0.1:${port}"}}${
        name === "operations" ? actions : ""
      }}`
    );
    return {
      provider: "sqlite",
      ...this.storage,
      broker: [
        ...services,
        "session: {will_grace: 1s}",
        this.storage.broker ?? "",
        jwt ? `auth: {jwt: {${jwt}}}` : "",
      ].join(
        "\n",
      ),
    };
  }

  /** Writes the configuration for the next reload or start. Without `jwt`, tokens are switched off. */
  configure(jwt: string | undefined): void {
    this.broker.configure((place) => configuration(place, this.files, this.#options(jwt)));
  }

  async killAndStart(meanwhile?: () => Promise<unknown>): Promise<void> {
    await this.broker.kill();
    await meanwhile?.();
    this.broker.lines.length = 0;
    await this.broker.startAgain();
    await this.broker.line(/the broker is running/);
  }

  mqtt(token: string, clientId = "", options: ConnectOptions = {}): Promise<WireClient> {
    return this.guarded.client("jwt", { password: token, clientId, ...options });
  }

  /** Returns the code of the CONNACK. */
  async connack(token: string, options: ConnectOptions = {}): Promise<number> {
    const { client, connack } = await this.guarded.offer("jwt", {
      password: token,
      clientId: "try",
      ...options,
    });
    client.close();
    return connack.reasonCode;
  }

  amqp(password: string, user = "jwt"): Promise<AmqpClient> {
    return AmqpClient.connected(this.#ports.amqp, { user, password });
  }

  async amqpRefuses(token: string, code = 403, user = "jwt"): Promise<void> {
    using client = await AmqpClient.open(this.#ports.amqp);
    await client.send(amqp.HEADER);
    await client.expect("start");
    await client.send(amqp.startOk({ user, password: token }));
    await client.expectClose(code);
  }

  /** Returns the status of an HTTP publish. */
  async post(token: string, topic: string, user = "jwt"): Promise<number> {
    const asked = { headers: basic(user, token), body: "x" };
    return (await askAt(this.#ports.http, "POST", `/v1/topics/${topic}`, asked)).status;
  }

  async operations(target: string, method = "GET", status = 200): Promise<string> {
    const asked = { headers: basic("operator", SECRET) };
    const answer = await askAt(this.#ports.operations, method, target, asked);
    assert.equal(answer.status, status, answer.body);
    return answer.body;
  }
}

export function updateSecret(token: string): Uint8Array {
  return amqp.method(0, 10, 70, amqp.long(token), amqp.short("renewed"));
}
