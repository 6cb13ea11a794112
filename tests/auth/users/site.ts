/** A broker process with run-time users, a password file, an ACL file and operators. */
import assert from "node:assert/strict";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  type Place,
} from "../../support/broker_process.ts";
import { basic } from "../../support/http.ts";
import type { ConnectOptions } from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { ProcessRig } from "../../support/process_rig.ts";
import type { SmallDisk } from "../../support/small_disk.ts";
import { WireClient } from "../../support/wire.ts";
import { cheapHash } from "../cheap_hash.ts";

export const PASSWORD = "correct horse";

const ACL = `roles:
  sensor: [{topic: "plant/#", allow: [write]}]
  panel: [{topic: "plant/#", allow: [read]}]
  worker: [{broker: amqp, allow: [connect]}, {amqp: "jobs", allow: [configure, read, write]}]
  binder: [{amqp: "amq.topic", allow: [read]}]
  guest: [{topic: "lobby/#", allow: [read, write]}]
users:
  hub: [sensor, panel]
  "guest-*": [guest]
`;

const OPERATORS = {
  admin: ":/v1,/metrics,/v1/users",
  everything: ":all",
  runner: ":/v1,/v1/actions,/api",
};

export type SiteOptions = BrokerOptions & {
  actions?: boolean;
  acl?: false;
  users?: string;
  /** Holds the database. */
  disk?: SmallDisk;
};

export class UserSite extends ProcessRig {
  readonly operations = this.operationsPort;
  readonly amqp = freePort();
  readonly http = freePort();
  readonly url = `http://127.0.0.1:${this.operations}`;

  /** @param ready when the start is over, for a standby */
  static async open(
    options: SiteOptions = {},
    ready?: (site: UserSite) => Promise<boolean>,
  ): Promise<UserSite> {
    const site = new UserSite();
    const { disk } = options;
    site.broker = await BrokerProcess.start(
      (place) => {
        const line = (name: string, scopes = "") => `${name}:${cheapHash(PASSWORD)}${scopes}\n`;
        const operators = Object.entries(OPERATORS).map(([name, scopes]) => line(name, scopes));
        Deno.writeTextFileSync(`${place.directory}/operators`, operators.join(""));
        Deno.writeTextFileSync(`${place.directory}/passwd`, line("hub"));
        Deno.writeTextFileSync(`${place.directory}/acl.yaml`, ACL);
        const database = disk === undefined ? place.database : `${disk.path}/broker.db`;
        return site.text({ ...place, database }, options);
      },
      undefined,
      disk && (() => disk.command()),
      ready && (() => ready(site)),
    );
    return site;
  }

  text(place: Place, { actions = true, acl, users = "{}", broker = "", ...rest }: SiteOptions) {
    const { directory } = place;
    const listen = (port: number) => `listen: {tcp: {address: "127.0.0.1:${port}"}}`;
    return configurationText(place, {
      mqtt: `password_file: ${directory}/passwd\n` +
        (acl === false ? "" : `acl_file: ${directory}/acl.yaml`),
      broker: `operations: {actions: ${actions}, password_file: ${directory}/operators, ${
        listen(this.operations)
      }}\namqp: {${listen(this.amqp)}}\nhttp: {${listen(this.http)}}\n${
        users && `auth: {users: ${users}}\n`
      }${broker}`,
      ...rest,
    });
  }

  /** Sends a request as the operator `admin`. A `body` makes it a POST. */
  async ask(path: string, body?: unknown, headers = {}) {
    const response = await this.askOperations(path, {
      headers: { ...basic("admin", PASSWORD), "Content-Type": "application/json", ...headers },
      ...body !== undefined && { method: "POST", body: JSON.stringify(body) },
    });
    const isJson = response.headers.get("content-type") === "application/json";
    return { status: response.status, body: isJson ? JSON.parse(response.body) : response.body };
  }

  /** Makes a change that has to succeed. */
  async post(verb: string, name: string, fields = {}) {
    const { status, body } = await this.ask(`/v1/users/${verb}`, { name, ...fields });
    assert.equal(status, verb === "add" ? 201 : 200, JSON.stringify(body));
    return body;
  }

  /** Adds a user. Without roles, the ACL file's entry for the name decides. */
  add(name: string, ...roles: string[]) {
    return this.post("add", name, { password: PASSWORD, ...roles.length > 0 && { roles } });
  }

  /** Adds large users until storage refuses one. Returns the name of that user. */
  async fill(): Promise<string> {
    for (let i = 0; i < 2_000; i++) {
      const name = `${i}`.padEnd(1_024, "n");
      const user = { name, password: PASSWORD, client_id: "c".repeat(1_024) };
      const { status } = await this.ask("/v1/users/add", user);
      if (status === 503) return name;
      assert.equal(status, 201);
    }
    assert.fail("storage never became full");
  }

  /** Disables some of the users that `fill` added, by a change that makes each of them larger. */
  async lockOutSome(): Promise<string[]> {
    const names = await this.names("filter=nnnn&page_size=20");
    assert.notEqual(names.length, 0);
    for (const name of names) {
      await this.post("change", name, { disabled: true, password: "new", roles: ["panel"] });
    }
    return names;
  }

  async names(query = ""): Promise<string[]> {
    return (await this.ask(`/v1/users?${query}`)).body.rows.map((row: { name: string }) =>
      row.name
    );
  }

  async problems(): Promise<string> {
    return JSON.stringify((await this.ask("/v1/operations/overview/status")).body.problems);
  }

  connected(userName: string, options: ConnectOptions = {}): Promise<WireClient> {
    return WireClient.connected(this.port, { userName, password: PASSWORD, ...options });
  }

  /** Logs in and leaves. Returns the CONNACK. */
  async connack(userName: string | undefined, options: ConnectOptions = {}) {
    using client = await WireClient.open(this.port, options.level);
    await client.connect({ userName, password: userName && PASSWORD, ...options });
    return await client.expect("connack");
  }

  async code(userName: string | undefined, options: ConnectOptions = {}): Promise<number> {
    return (await this.connack(userName, options)).reasonCode;
  }

  /** Publishes over HTTP as this user. Returns the status. */
  async posted(user: string, topic: string): Promise<number> {
    const url = `http://127.0.0.1:${this.http}/v1/topics/${topic}`;
    const response = await fetch(url, {
      method: "POST",
      headers: basic(user, PASSWORD),
      body: "1",
    });
    await response.body?.cancel();
    return response.status;
  }

  /** Changes one of the broker's files, and waits until the broker has reloaded it. */
  async reload(file: string, edit: (text: string) => string): Promise<void> {
    const path = `${this.broker.directory}/${file}`;
    Deno.writeTextFileSync(path, edit(Deno.readTextFileSync(path)));
    await this.broker.reload();
  }
}
