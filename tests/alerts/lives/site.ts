/**
 * A gateway and its centre, with the same tables and rules. It makes their troubles, and has the
 * barriers that tell when a message has come as far as it will.
 */
import assert from "node:assert/strict";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { BadLink } from "../../bridge/peers.ts";
import { temporaryPlace } from "../../support/broker_process.ts";
import { ask, basic } from "../../support/http.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import type { BrokerKind, RunningBroker } from "./brokers.ts";

export const PLACES = ["gateway", "centre"] as const;
export type Place = typeof PLACES[number];

export const PASSWORD = "secret";
export const [COLD, LIMIT, HOT] = [20, 80, 95];

/** Wills that wait for room are tried every second, and all have had a turn within this time. */
const RETRIES_SECONDS = 3;

const STATE = { id: "TEXT", state: "TEXT" };
const ROUTES = [
  { filter: "status/dated/#", table: "dated", columns: { ts: "TIMESTAMP", ...STATE } },
  { filter: "status/undated/#", table: "undated", columns: STATE },
  { filter: "readings/#", table: "readings", columns: { ts: "TIMESTAMP", temp: "REAL" } },
  {
    filter: "spBv1.0/#",
    table: "edge",
    payload: "sparkplug",
    levels: { kind: 3, node: 4, device: 5 },
    columns: { timestamp: "TIMESTAMP", temp: { type: "REAL", from: "metrics.T" } },
  },
  { filter: "marks/#", table: "marks" },
];

const OFFLINE = { value: "state", equals: "offline" };
const onDeath = (equals: string, topic: string) => ({
  table: "edge",
  topic: `spBv1.0/${topic}`,
  value: "kind",
  equals,
});
const RULES = {
  dead_dated: { table: "dated", topic: "status/+/alone/#", ...OFFLINE },
  dead_undated: { table: "undated", topic: "status/+/alone/#", ...OFFLINE },
  dead_dated_sibling: { table: "dated", topic: "status/+/shared/#", by: "id", ...OFFLINE },
  dead_undated_sibling: { table: "undated", topic: "status/+/shared/#", by: "id", ...OFFLINE },
  // A rule may watch only the deaths, or all messages of a sender.
  dead_default_node: onDeath("NDEATH", "default/NDEATH/+"),
  dead_kept_node: onDeath("NDEATH", "kept/NDEATH/+"),
  dead_apart_node: onDeath("NDEATH", "apart/+/+"),
  dead_default_plc: onDeath("DDEATH", "default/DDEATH/+/+"),
  dead_kept_plc: onDeath("DDEATH", "kept/+/+/+"),
  dead_apart_plc: onDeath("DDEATH", "apart/DDEATH/+/+"),
  hot: { table: "readings", value: "temp", above: LIMIT },
  hot_plc: { table: "edge", value: "temp", above: LIMIT },
};

const TABLES = {
  ingest: JSON.stringify({ routes: ROUTES }),
  alerts: JSON.stringify({ rules: RULES }),
};

function bridges(port: number): object {
  const out = (root: string, keep?: string) => ({
    direction: "out",
    filter: `${root}/#`,
    topic: `${root}/$#`,
    keep,
  });
  const link = { peer: `tcp://127.0.0.1:${port}`, retry_min: "100ms", retry_max: "200ms" };
  const kept = ["status", "readings", "spBv1.0/kept"].map((root) => out(root, "16MiB"));
  return {
    usual: { ...link, client_id: "usual", topics: [...kept, out("spBv1.0/default"), out("marks")] },
    apart: {
      ...link,
      client_id: "apart",
      topics: [out("spBv1.0/apart", "16MiB")],
    },
  };
}

export class GatewayAndCentre implements AsyncDisposable {
  readonly #held = new AsyncDisposableStack();
  readonly #directory = temporaryPlace().directory;
  #brokers!: Record<Place, RunningBroker>;
  #uplink!: BadLink;
  /** The site's own client at the gateway. */
  #marker!: WireClient;
  #marks = 0;
  #isFull = false;
  /** A Will that comes after all those which wait for room, or for their devices to return. */
  #lastWill: string | undefined;

  private constructor(readonly kind: BrokerKind, private users: readonly string[]) {}

  static async start(kind: BrokerKind, users: readonly string[]): Promise<GatewayAndCentre> {
    const site = new GatewayAndCentre(kind, users);
    try {
      await site.#start();
    } catch (error) {
      await site[Symbol.asyncDispose]();
      throw error;
    }
    return site;
  }

  async #start(): Promise<void> {
    const { kind } = this;
    this.#held.defer(() => Deno.removeSync(this.#directory, { recursive: true }));
    this.#writeUsers();
    const centre = this.#held.use(await kind.start({ ...TABLES, more: "" }));
    this.#uplink = this.#held.use(new BadLink(centre));
    const gateway = this.#held.use(
      await kind.start({
        ...TABLES,
        mqtt: `password_file: ${this.#directory}/users\nallow_anonymous: true`,
        providerKeys: "max_bytes: 8MiB",
        broker: `session: {will_grace: ${kind.graceSeconds}s}`,
        channels: "bulk: {type: append, filter: bulk/#}",
        more: `bridges: ${JSON.stringify(bridges(this.#uplink.port))}\n`,
      }),
    );
    this.#brokers = { gateway, centre };
    this.#marker = await WireClient.connected(this.port);
    this.#held.defer(() => this.#marker.close());
    await this.catchUp();
  }

  /** The gateway's port for MQTT. */
  get port(): number {
    return this.#brokers.gateway.port;
  }

  get time(): number {
    return this.#brokers.gateway.now();
  }

  /** Returns the true time. It takes a millisecond to ask, so that a test's clock never stands. */
  now(): number {
    this.#advance(1);
    return this.time;
  }

  /** Lets a test's clock move by `ms`, and a real one by at least `realMs`. */
  async pass(ms: number, realMs = 2): Promise<void> {
    this.#advance(ms);
    await this.kind.pause(realMs);
  }

  #advance(ms: number): void {
    const { gateway, centre } = this.#brokers;
    gateway.advance(ms);
    // A broker's stop moves its own clock.
    centre.advance(Math.max(0, gateway.now() - centre.now()));
  }

  /** @param path below `/v1/operations/` */
  async answer(place: Place, path: string, method = "GET") {
    const where = { hostname: "127.0.0.1", port: this.#brokers[place].operationsPort };
    const login = basic("operator", "secret");
    const { status, body } = await ask(where, `/v1/operations/${path}`, login, method);
    assert.equal(status, 200, `${path}: ${body}`);
    return JSON.parse(body);
  }

  cutUplink(): void {
    this.#uplink.open = false;
    this.#uplink.cut();
  }

  async restartCentre(): Promise<void> {
    await this.#brokers.centre.restart();
    await this.catchUp();
  }

  async restartGateway(): Promise<void> {
    using _ = await this.#leaveLastWill(this.kind.graceSeconds + 1);
    await this.#brokers.gateway.restart();
    this.#marker.close();
    this.#marker = await WireClient.connected(this.port);
    await this.catchUp();
  }

  /** Fills the gateway's storage, until it refuses even small messages for each table. */
  async fill(): Promise<void> {
    const fillers = [
      ["bulk/x", 500_000],
      ["bulk/x", 30_000],
      ["bulk/x", 2_000],
      ["bulk/x", 100],
      ["status/dated/filler", 1],
      ["status/undated/filler", 1],
    ] as const;
    for (const [topic, bytes] of fillers) while (await this.#offer(topic, "1".repeat(bytes)));
    this.#isFull = true;
  }

  async removeUsers(removed: readonly string[]): Promise<void> {
    this.users = this.users.filter((user) => !removed.includes(user));
    this.#writeUsers();
    await this.#brokers.gateway.reload();
  }

  /** Ends all troubles, and returns when every Will that was due has had its turn. */
  async settle(): Promise<void> {
    if (this.#isFull) {
      await this.catchUp();
      await this.answer("gateway", "data?topic=bulk/%23", "DELETE");
      this.#isFull = false;
      (await this.#leaveLastWill(RETRIES_SECONDS)).close();
    }
    const last = this.#lastWill;
    this.#lastWill = undefined;
    if (last !== undefined) {
      await this.#until("the last Will", () => this.#hasRow("gateway", last), 500);
    }
    this.#uplink.open = true;
    await this.catchUp();
  }

  /** Returns when the gateway has handled what it has got, and the centre too if it can be reached. */
  async catchUp(): Promise<void> {
    const isLinked = this.#uplink.open;
    if (isLinked) await this.#untilBridges("connected", ({ state }) => state === "connected");
    else await this.#untilBridges("down", ({ state }) => state !== "connected");
    const topic = `marks/${++this.#marks}`;
    const isStored = await this.#offer(topic, "1");
    assert.ok(isStored || this.#isFull, "the gateway has refused a mark");
    if (!isLinked) return;
    await this.#untilBridges("without a backlog", (bridge) => bridge.lag_records === 0);
    if (!this.#isFull) await this.#until("a mark", () => this.#hasRow("centre", topic));
  }

  #untilBridges(what: string, holds: (bridge: { state: string; lag_records: number }) => boolean) {
    return this.#until(`the bridges to be ${what}`, async () => {
      const { bridges } = await this.answer("gateway", "bridges");
      return bridges.every(holds);
    });
  }

  #until(what: string, holds: () => Promise<boolean>, stepMs = 20): Promise<true> {
    const holdsOrPasses = async () => await holds() || void this.#advance(stepMs);
    return until(what, holdsOrPasses, undefined, 5);
  }

  async #hasRow(place: Place, topic: string): Promise<boolean> {
    return (await this.answer(place, `ingest/marks/last?topic=${topic}`)).rows.length > 0;
  }

  /** Returns false if the gateway has no room for the message. */
  async #offer(topic: string, payload: string): Promise<boolean> {
    await this.#marker.publish({ topic, payload, qos: 1, packetId: 1 });
    const { reasonCode } = await this.#marker.expect("puback");
    assert.ok(reasonCode < 0x80 || reasonCode === 0x97, `${topic} was refused with ${reasonCode}`);
    return reasonCode < 0x80;
  }

  /** The delay runs on the broker's own timers, so it keeps its order with them on any machine. */
  #leaveLastWill(delaySeconds: number): Promise<WireClient> {
    const topic = this.#lastWill = `marks/${++this.#marks}`;
    const properties = { willDelay: delaySeconds };
    return WireClient.connected(this.port, {
      clientId: topic,
      properties: { sessionExpiry: 3_600 },
      will: { topic, payload: "1", qos: 1, properties },
    });
  }

  #writeUsers(): void {
    const lines = this.users.map((user) => `${user}:${cheapHash(PASSWORD, "sha512")}\n`);
    Deno.writeTextFileSync(`${this.#directory}/users`, lines.join(""), { mode: 0o600 });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#held.disposeAsync();
  }
}
