/** A broker at which a certificate, a token and a back end can each log in as the user `pump`. */
import assert from "node:assert/strict";
import { type BrokerOptions, BrokerProcess, configurationText } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import type { ConnectOptions } from "../support/mqtt_bytes.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";
import { cheapHash } from "./cheap_hash.ts";
import { status, TestBackEnd } from "./http/back_end.ts";
import { ADDRESSED, type Claims, withSecret } from "./jwt/issuer.ts";
import { KEPT } from "./jwt/site.ts";

const SECRET = "0123456789abcdef0123456789abcdef";
export const PASSWORD = "of-file-and-back-end";
export const ID_NOT_VALID = 0x85;

const KINDS = ["certificate", "token", "back end"] as const;
export type LoginKind = typeof KINDS[number] | "password";

export const token = (claims?: Claims) => withSecret(SECRET, claims);

export class Namesakes implements AsyncDisposable {
  readonly ports = { tls: freePort(), http: freePort(), amqp: freePort() };
  readonly #authority = Certified.authority("plant");
  readonly #backEnd = new TestBackEnd(({ fields }) =>
    status(fields.password === PASSWORD ? 200 : 403)
  );
  broker!: BrokerProcess;

  static async start(storage: BrokerOptions & { snapshots?: true } = {}): Promise<Namesakes> {
    const site = new Namesakes();
    const { ports } = site;
    const { cert, key } = site.#authority.issue({ commonName: "localhost", dns: ["localhost"] });
    const files = { cert_file: cert, key_file: key, client_ca_file: site.#authority.cert };
    const at = (port: number) => `address: "127.0.0.1:${port}"`;
    site.broker = await BrokerProcess.start((place) => {
      const { directory } = place;
      const tls = Object.entries(files).map(([name, text]) => {
        Deno.writeTextFileSync(`${directory}/${name}`, text);
        return `${name}: ${directory}/${name}`;
      });
      writeUsers(directory, []);
      return configurationText(place, {
        ...storage,
        ...storage.snapshots && { provider: "memory", snapshotDir: directory },
        listen: `tcp:\n  - {name: plain, ${at(place.port)}}\n` +
          `  - {name: tls, ${at(ports.tls)}, tls: {${tls.join(", ")}}}`,
        mqtt: `password_file: ${directory}/passwords`,
        broker: [
          `auth: {jwt: {secret: ${SECRET}, ${ADDRESSED}}, ` +
          `http: {dialect: go-auth, url: "${site.#backEnd.origin}", timeout: 60s}}`,
          `http: {listen: {tcp: {${at(ports.http)}}}}`,
          storage.snapshots ? "" : `amqp: {listen: {tcp: {${at(ports.amqp)}}}}`,
          storage.broker ?? "",
        ].join("\n"),
      });
    });
    await site.broker.line(/the broker is running/);
    return site;
  }

  async offer(kind: LoginKind, options: ConnectOptions) {
    const client = kind === "certificate"
      ? await this.#certified()
      : await WireClient.open(this.broker.port);
    const password = kind === "token" ? token() : PASSWORD;
    await client.connect({
      ...kind !== "certificate" && { userName: "pump", password },
      ...options,
    });
    return { client, connack: await client.expect("connack") };
  }

  async #certified(): Promise<WireClient> {
    const { cert, key } = this.#authority.issue({ commonName: "pump" });
    const server = { hostname: "localhost", port: this.ports.tls, caCerts: [this.#authority.cert] };
    return WireClient.over(await Deno.connectTls({ ...server, cert, key }));
  }

  async connected(kind: LoginKind, options: ConnectOptions, present = false): Promise<WireClient> {
    const { client, connack } = await this.offer(kind, options);
    assert.deepEqual([connack.reasonCode, connack.sessionPresent], [0, present], kind);
    return client;
  }

  /** Asserts that no other source's `pump` gets the client id, with or without a clean start. */
  async refusesOthers(owner: LoginKind, clientId: string): Promise<void> {
    for (const kind of KINDS.filter((each) => each !== owner)) {
      for (const options of [KEPT, { cleanStart: true }]) {
        const { client, connack } = await this.offer(kind, { clientId, ...options });
        client.close();
        assert.equal(connack.reasonCode, ID_NOT_VALID, `${kind} at the session of ${owner}`);
      }
    }
  }

  /** Connects a user of the password file, who is not `pump`. */
  other(): Promise<WireClient> {
    return this.connected("password", { userName: "other", clientId: "other" });
  }

  /** Gives the password file these users beside `other`. */
  async reloadUsers(...users: string[]): Promise<void> {
    writeUsers(this.broker.directory, users);
    await this.broker.reload();
  }

  async restart(how: "kill" | "stop"): Promise<void> {
    await this.broker[how]();
    this.broker.lines.length = 0;
    await this.broker.startAgain();
    await this.broker.line(/the broker is running/);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.broker[Symbol.asyncDispose]();
    await this.#backEnd[Symbol.asyncDispose]();
  }
}

function writeUsers(directory: string, users: readonly string[]): void {
  const lines = ["other", ...users].map((user) => `${user}:${cheapHash(PASSWORD)}\n`);
  Deno.writeTextFileSync(`${directory}/passwords`, lines.join(""));
}

/** Each source's session outlasts its namesakes while it is connected, away, and restored. */
export async function assertSessionsKeptApart(site: Namesakes): Promise<void> {
  for (const owner of KINDS) {
    using device = await site.connected(owner, { clientId: owner, ...KEPT });
    await device.subscribe({ subscriptions: [{ filter: "orders", qos: 1 }] });
    await device.expectSuback(1, [1]);
    await site.refusesOthers(owner, owner);
    await device.pingreq();
    await device.expectPingresp();
    await device.disconnect();
    await site.refusesOthers(owner, owner);
  }
  using writer = await site.other();
  await writer.publish({ topic: "orders", payload: "open", qos: 1, packetId: 1 });
  await writer.expectPuback(1);
  await site.restart("stop");
  for (const owner of KINDS) {
    await site.refusesOthers(owner, owner);
    using device = await site.connected(owner, { clientId: owner, ...KEPT }, true);
    await device.expectPublish("orders", "open");
  }
}
